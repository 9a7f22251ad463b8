// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// errReconfigured means that a test has changed an object which configures the API server. The server applies such a change
// at some later time, so undoing it could disturb the next test.
var errReconfigured = errors.New("the test has changed the API server's configuration")

// Prefixes of keys in etcd, after "/registry/".
var (
	// plainData are the objects that a reset can restore. Nodes are stored as minions, and custom resources under their group.
	plainData = []string{
		"configmaps/", "daemonsets/", "endpointslices/", "events/", "leases/", "minions/", "namespaces/", "pods/",
		"k8s.cni.cncf.io/", "k8s.ovn.org/", "ovn-dhcp-ipam.io/",
	}
	// serversOwn are the objects that kube-apiserver writes in the background.
	serversOwn = []string{
		"configmaps/kube-system/extension-apiserver-authentication", "configmaps/kube-system/kube-apiserver-",
		"leases/kube-system/apiserver-", "peerserverleases/", "apiregistration.k8s.io/",
	}
)

// reset disconnects the nodes, and makes the stored objects equal to earlier ones. It writes to etcd, because the API would
// wait for finalizers and for controllers that don't run here. The server's caches follow etcd.
func (c *ControlPlane) reset(ctx context.Context, want map[string][]byte) error {
	if err := c.disconnectNodes(); err != nil {
		return err
	}
	// A request of a daemon that has ended may still be under way, so this repeats until it finds no difference.
	for {
		have, err := c.storedObjects(ctx)
		if err != nil {
			return err
		}
		operations, err := restoring(have, want)
		if err != nil || len(operations) == 0 {
			return err
		}
		for some := range slices.Chunk(operations, maxOperations) {
			if err := c.transact(ctx, some); err != nil {
				return err
			}
		}
	}
}

// restoring returns the operations that turn one set of stored objects into another.
func restoring(have, want map[string][]byte) ([]etcdOperation, error) {
	byKey := map[string]etcdOperation{}
	for key := range have {
		if want[key] == nil {
			byKey[key] = etcdOperation{Delete: &etcdPair{Key: []byte(key)}}
		}
	}
	for key, value := range want {
		if !bytes.Equal(have[key], value) {
			byKey[key] = etcdOperation{Put: &etcdPair{[]byte(key), value}}
		}
	}
	var operations []etcdOperation
	for key, operation := range byKey {
		if isAmong(key, serversOwn) {
			continue
		}
		if !isAmong(key, plainData) {
			return nil, fmt.Errorf("%w: %s", errReconfigured, key)
		}
		operations = append(operations, operation)
	}
	return operations, nil
}

func isAmong(key string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, registry+prefix) })
}

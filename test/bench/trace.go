// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

// trace measures the command "trace" for a healthy pod. It asks the daemons by their sockets: without a
// kubelet there is no exec in their pods.
func (b *bench) trace(ctx context.Context) (err error) {
	progress("trace: starting etcd, kube-apiserver, OVN, a node and a DHCP server")
	s, err := b.install(ctx, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	c := &containers{installation: s, network: s.LAN()}
	if err := s.PutNetwork(c.network); err != nil {
		return err
	}
	kubeconfig, err := s.plane.Kubeconfig("bench", "system:masters")
	if err != nil {
		return err
	}
	node := s.Lab.Nodes[0]
	traces := b.sized(20, 1)
	var took times.Times
	if _, _, err := c.live(ctx, "healthy", 1, 1, func(pods []pod) error {
		progress("trace: %d traces", traces)
		for range traces {
			began := time.Now()
			out, err := node.Command(ctx, b.program("ovn-dhcp-ipam"), "trace", "pod", pods[0].Namespace+"/"+pods[0].Name, "--kubeconfig", kubeconfig,
				"--node-socket", filepath.Join(node.Dir, "ovn-kubernetes/cni/ovn-cni-server.sock"), "--controller-socket", s.ControllerSocket(0)).CombinedOutput()
			took = append(took, time.Since(began))
			if err != nil || !strings.HasSuffix(string(out), "all in order\n") {
				return fmt.Errorf("a healthy pod: %w\n%s", err, out)
			}
		}
		return nil
	}); err != nil {
		return err
	}
	t := table{title: "trace: the Kubernetes API, one node, OVN, a DHCP server"}
	t.add(row{figure: "trace of a healthy pod", got: percentiles(took)}.within(time.Second, took))
	return t.print()
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// maxOperations is etcd's limit for the operations of a transaction.
const maxOperations = 128

// registry is the prefix of the keys under which kube-apiserver stores objects, and registryEnd is the first key after those.
const (
	registry    = "/registry/"
	registryEnd = "/registry0"
)

// etcdOperation is a RequestOp of etcd's JSON gateway.
type etcdOperation struct {
	Put    *etcdPair `json:"requestPut,omitempty"`
	Delete *etcdPair `json:"requestDeleteRange,omitempty"`
}

type etcdPair struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value,omitempty"`
}

func (c *ControlPlane) transact(ctx context.Context, operations []etcdOperation) error {
	_, err := c.callEtcd(ctx, "txn", map[string]any{"success": operations})
	return err
}

// storedObjects returns all objects as etcd has them, by their keys.
func (c *ControlPlane) storedObjects(ctx context.Context) (map[string][]byte, error) {
	answer, err := c.callEtcd(ctx, "range", map[string]any{"key": []byte(registry), "range_end": []byte(registryEnd)})
	if err != nil {
		return nil, err
	}
	var found struct{ KVs []etcdPair }
	if err := json.Unmarshal(answer, &found); err != nil {
		return nil, err
	}
	objects := map[string][]byte{}
	for _, pair := range found.KVs {
		objects[string(pair.Key)] = pair.Value
	}
	return objects, nil
}

// callEtcd calls a method of etcd's service KV, and returns the answer in JSON.
func (c *ControlPlane) callEtcd(ctx context.Context, method string, arguments map[string]any) ([]byte, error) {
	body, err := json.Marshal(arguments)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.etcdURL(etcdPort)+"/v3/kv/"+method, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	// A later control plane may get the same address, and must not find a connection to this one.
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", response.Status, answer)
	}
	return answer, err
}

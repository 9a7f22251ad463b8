// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package informersource

import (
	"fmt"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
)

// dynamicClient returns h.Dynamic, or else a client that shares the server, credentials and rate limit of h.Client.
func (h Host) dynamicClient() (dynamic.Interface, error) {
	if h.Dynamic != nil {
		return h.Dynamic, nil
	}
	core, _ := h.Client.CoreV1().RESTClient().(*rest.RESTClient)
	if core == nil {
		return nil, fmt.Errorf("field Host.Dynamic must be set: Host.Client, a %T, has no connection to share", h.Client)
	}
	server := core.Get().AbsPath().URL()
	server.RawQuery = ""
	config := &rest.Config{Host: server.String(), RateLimiter: core.GetRateLimiter(), QPS: -1}
	client, err := dynamic.NewForConfigAndClient(config, core.Client)
	if err != nil {
		return nil, fmt.Errorf("create a dynamic client from Host.Client: %w", err)
	}
	return client, nil
}

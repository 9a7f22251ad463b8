// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/kubelet"
)

// checkDeviceOwners has the server ask kubelet which pod owns a device. An empty socket turns that off.
func checkDeviceOwners(cfg *cniserver.Config, socket string, inCluster bool) {
	if socket == "" {
		return
	}
	const remedy = "mount kubelet's pod-resources directory into the node daemon (the chart's paths.kubelet), or set --pod-resources"
	podResources := kubelet.PodResources(socket)
	if err := podResources.Find(); err != nil && inCluster {
		cfg.Log.Warn("can't check which pod owns a virtual function; "+remedy, "err", err)
	}
	cfg.Allotted = func(ctx context.Context, namespace, pod, pci string) (bool, error) {
		allotted, err := podResources.Allotted(ctx, namespace, pod, pci)
		if errors.Is(err, kubelet.ErrNoSocket) {
			return false, fmt.Errorf("%w: %w; %s", cniserver.ErrOwnerUnchecked, err, remedy)
		}
		return allotted, err
	}
}

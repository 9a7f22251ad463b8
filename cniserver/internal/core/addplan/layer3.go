// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"fmt"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// checkLayer3 returns an error if an ADD can't work on a layer3 network, where an address works on only one node.
func checkLayer3(a *state.Add, in Input) error {
	if a.Topology != podnet.TopologyLayer3 {
		return nil
	}
	if what := needsSharedSubnet(a); what != "" {
		// Error: network … has topology layer3, which doesn't support …
		// Remedy: Use a [layer2 network](../guides/layer2.md) or a localnet network, on which an address can move between nodes.
		return invalidRequest(in.Pod, fmt.Errorf("network %s has topology layer3, which doesn't support %s, because an address works on only one node: use a layer2 or localnet network", a.Network, what))
	}
	subnet := topology.NodeSubnet(a.Conf, in.node.name)
	if !subnet.IsValid() {
		// Remedy: [Give the node a subnet](../guides/layer3.md#add-or-remove-a-node), or keep the pod off that node.
		return cnierr.WithCode(types.ErrInvalidNetworkConfig, fmt.Errorf("node %s has no subnet on the layer3 network %s: add the node to ipam.relay.nodeSubnets, or run the pod on another node", in.node.name, a.Network))
	}
	if a.RequiredAddr.IsValid() && !subnet.Contains(a.RequiredAddr) {
		// Remedy: Remove `ips` from the pod's network selection, or run the pod on the node whose subnet has the address.
		return invalidRequest(in.Pod, selection.Blame(fmt.Errorf("ips in the network selection asks for %s, but node %s has the subnet %s", a.RequiredAddr, in.node.name, subnet)))
	}
	return nil
}

// needsSharedSubnet names the feature of an ADD that needs one subnet on all nodes, or returns "" if it has none.
func needsSharedSubnet(a *state.Add) string {
	switch {
	case a.IsVM():
		return "virtual machines"
	case a.Static == nil:
		return ""
	case len(a.Static.Addrs) > 0:
		return "static addresses (annotation " + selection.StaticAnnotation + ")"
	case len(a.Static.Virtual) > 0:
		return "virtual IPs (annotation " + selection.VirtualAnnotation + ")"
	}
	return "routed prefixes and the other privileges of appliances (annotation " + selection.ApplianceAnnotation + ")"
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"cmp"
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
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
	a.RequestedGateways = in.Request.element.DefaultRoute
	subnet := cmp.Or(in.nodeSubnet, topology.NodeSubnet(a.Conf, in.node.name))
	if !subnet.IsValid() {
		return nil // Another NAD of the network may name the node, which only the controller knows.
	}
	return SetNodeSubnet(a, in.Pod, subnet)
}

// NodeSubnetIn returns the subnet that the controller has named in a pod's entry, or the zero Prefix. pod may be nil.
func NodeSubnetIn(pod *corev1.Pod, key podnet.AnnotationKey, nadKey string) netip.Prefix {
	if pod == nil {
		return netip.Prefix{}
	}
	return nodesubnet.In(key.Value(pod), nadKey)
}

// SetNodeSubnet completes an ADD on a layer3 network with the subnet of its node, unless the pod has asked for something outside of that.
func SetNodeSubnet(a *state.Add, pod *corev1.Pod, subnet netip.Prefix) error {
	a.Conf = topology.WithNodeSubnets(a.Conf, map[string]netip.Prefix{a.Node: subnet})
	a.Layer3.Router = topology.GatewayIn(subnet).Addr()
	if a.RequiredAddr.IsValid() && !subnet.Contains(a.RequiredAddr) {
		// Remedy: Remove `ips` from the pod's network selection, or run the pod on the node whose subnet has the address.
		return invalidRequest(pod, selection.Blame(fmt.Errorf("ips in the network selection asks for %s, but node %s has the subnet %s", a.RequiredAddr, a.Node, subnet)))
	}
	if gateway := gatewayOutside(subnet, a.RequestedGateways); gateway.IsValid() {
		// Error: default-route in the network selection names …, but on this layer3 network each node has its own router
		// Remedy: Remove `default-route`, and [give the pod its routes in another way](../guides/layer3.md#routes).
		return invalidRequest(pod, selection.Blame(fmt.Errorf("default-route in the network selection names %s, but on this layer3 network each node has its own router, and that of node %s is %s: "+
			"remove default-route, and have the DHCP server send routes in option 121, or make this the pod's default network", gateway, a.Node, a.Layer3.Router)))
	}
	return nil
}

// gatewayOutside returns an IPv4 gateway of the field default-route that is not in a subnet, or else the zero Addr. After the ADD,
// Multus would fail to add a route through it, and say only that the network is unreachable.
func gatewayOutside(subnet netip.Prefix, gateways []string) netip.Addr {
	for _, text := range gateways {
		gateway, _ := netip.ParseAddr(text) // podnet.FindRequest has checked it
		if gateway.Is4() && !subnet.Contains(gateway) {
			return gateway
		}
	}
	return netip.Addr{}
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

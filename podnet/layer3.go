// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"fmt"
	"net/netip"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// validateNodeSubnets checks that ipam.relay.nodeSubnets fits the topology. A mistake in one of its items concerns only that item's
// node, and is left to NetConf.NodeSubnet.
func validateNodeSubnets(path *field.Path, topology string, byNode map[string]string) field.ErrorList {
	switch {
	case topology != TopologyLayer3 && len(byNode) > 0:
		return field.ErrorList{field.Forbidden(path, "is for topology layer3: on layer2, all nodes share one subnet")}
	case topology == TopologyLayer3 && len(byNode) == 0:
		return field.ErrorList{field.Required(path, `topology layer3 needs a part of subnets for each node that runs pods, such as {"node1": "10.50.1.0/24"}`)}
	}
	return nil
}

// NodeSubnet returns the subnet that a valid configuration lists for a node in ipam.relay.nodeSubnets. It returns the zero Prefix
// if there is none, together with an error if the node's item is invalid.
func (c *NetConf) NodeSubnet(node string) (netip.Prefix, error) {
	if c.DHCP.Relay == nil {
		return netip.Prefix{}, nil
	}
	text, isListed := c.DHCP.Relay.NodeSubnets[node]
	if !isListed {
		return netip.Prefix{}, nil
	}
	path := field.NewPath("ipam", "relay", "nodeSubnets")
	whole, _ := parseSubnet(c.Subnets)
	subnet, err := parseSubnet(text)
	switch {
	case len(validation.IsDNS1123Subdomain(node)) > 0:
		return netip.Prefix{}, field.Invalid(path, fmt.Sprintf("%.100s", node), "each key must be the name of a node")
	case err != nil:
		return netip.Prefix{}, field.Invalid(path.Key(node), fmt.Sprintf("%.100s", text), err.Error())
	case !whole.Contains(subnet.Addr()) || subnet.Bits() <= whole.Bits():
		return netip.Prefix{}, field.Invalid(path.Key(node), subnet.String(), fmt.Sprintf("must be a smaller part of the network's subnets, %s", whole))
	}
	return subnet, nil
}

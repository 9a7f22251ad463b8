// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// nodeSubnet is a valid item of ipam.relay.nodeSubnets.
type nodeSubnet struct {
	node   string
	subnet netip.Prefix
}

// validateNodeSubnets checks ipam.relay.nodeSubnets. whole is the network's subnets, or the zero Prefix if that is invalid.
func validateNodeSubnets(path *field.Path, topology string, byNode map[string]string, whole netip.Prefix) (errs field.ErrorList) {
	switch {
	case topology != TopologyLayer3 && len(byNode) > 0:
		return field.ErrorList{field.Forbidden(path, "is for topology layer3: on layer2, all nodes share one subnet")}
	case topology == TopologyLayer3 && len(byNode) == 0:
		return field.ErrorList{field.Required(path, `topology layer3 needs a part of subnets for each node that runs pods, such as {"node1": "10.50.1.0/24"}`)}
	}
	var valid []nodeSubnet
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		subnet, err := parseSubnet(byNode[node])
		switch {
		case len(validation.IsDNS1123Subdomain(node)) > 0:
			errs = append(errs, field.Invalid(path, node, "each key must be the name of a node"))
		case err != nil:
			errs = append(errs, field.Invalid(path.Key(node), byNode[node], err.Error()))
		case whole.IsValid() && (!whole.Contains(subnet.Addr()) || subnet.Bits() <= whole.Bits()):
			errs = append(errs, field.Invalid(path.Key(node), byNode[node], fmt.Sprintf("must be a smaller part of the network's subnets, %s", whole)))
		default:
			valid = append(valid, nodeSubnet{node, subnet})
		}
	}
	return append(errs, findOverlaps(path, valid)...)
}

// findOverlaps returns an error for each subnet that lies within that of another node.
func findOverlaps(path *field.Path, all []nodeSubnet) (errs field.ErrorList) {
	slices.SortStableFunc(all, func(a, b nodeSubnet) int {
		return cmp.Or(a.subnet.Addr().Compare(b.subnet.Addr()), a.subnet.Bits()-b.subnet.Bits())
	})
	var previous nodeSubnet
	for _, item := range all {
		if !previous.subnet.Overlaps(item.subnet) {
			previous = item
			continue
		}
		why := fmt.Sprintf("must not overlap the subnet of node %s, %s", previous.node, previous.subnet)
		errs = append(errs, field.Invalid(path.Key(item.node), item.subnet.String(), why))
	}
	return errs
}

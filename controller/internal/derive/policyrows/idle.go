// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
)

// The rules of a policy or QoS act on the ports that it selects. In a zone without such a port it is idle: the zone
// needs neither its rules nor the addresses of their peers, and its database isn't written to when those change. The
// rules and addresses are added in the transaction in which the port group gets its first port, or the QoS its first
// source address. That transaction makes ovn-northd recompute anyway.

// selectsNoLocalPort reports whether a policy or QoS selects no port of this zone. It returns false if there are no zones.
func (ps *Policies) selectsNoLocalPort(c compiledPolicy) bool {
	if ps.objects.Zone == "" {
		return false
	}
	for _, group := range c.compiled.Rows.PortGroups {
		if ps.members.HasMembers(group.Name) {
			return false
		}
	}
	for _, set := range c.compiled.Sources {
		name := set.Row.Name
		if slices.ContainsFunc([]string{name, unknownAddressesListName(name), auditedPortsListName(name)}, ps.members.HasMembers) {
			return false
		}
	}
	return true
}

func (ps *Policies) isIdleOnAllNetworks(o object.Ref) bool {
	for network := range ps.networksByObject[o] {
		if !ps.compiled.Peek(rowgroup.Policy(o, network)).idle {
			return false
		}
	}
	return true
}

// addressSets returns the address sets that the zone needs for a policy or QoS. A QoS that selects no port in this zone
// keeps its empty source sets, whose first member shows that it has begun to select a port.
func (c compiledPolicy) addressSets() []policy.Set {
	if c.idle {
		return c.compiled.Sources
	}
	return c.compiled.Sets
}

// isQoSSourceSet reports whether an address set holds the pods whose traffic a QoS marks and limits. Each zone does
// that only for its own pods.
func (c compiledPolicy) isQoSSourceSet(s policy.Set) bool {
	return slices.ContainsFunc(c.compiled.Sources, func(source policy.Set) bool { return source.Row.Name == s.Row.Name })
}

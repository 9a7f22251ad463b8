// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// DesiredPolicy returns the rows of a policy. A policy that selects no port in this zone keeps only its empty port group, which
// shows that the policy belongs on the network even if its NAD is deleted.
func (ps *Policies) DesiredPolicy(k rowgroup.Key) derived.Outcome {
	c := ps.compiled.Get(k)
	problems := ps.IncompleteAddressSetProblems(k)
	if c.idle {
		return derived.Outcome{Rows: nbdb.Rows{PortGroups: c.compiled.Rows.PortGroups}, Problems: problems}
	}
	rows, err := c.compiled.Resolve(ps.numbersOf)
	if err != nil {
		problems = append(problems, problem.New(k.PolicyObject(), podevent.InvalidPolicy, err.Error()))
	}
	return derived.Outcome{Rows: ps.withMigratedRules(rows, c), Problems: problems}
}

// DesiredDefaultDeny returns the port group of a namespace's pods that policies isolate in one direction,
// and the ACLs that isolate them.
func (ps *Policies) DesiredDefaultDeny(k rowgroup.Key) derived.Outcome {
	if !ps.isolating.Has(k.String()) {
		return derived.Outcome{}
	}
	n, d := ps.networks.PolicyNetwork(k.Network()), policy.Direction(k.Name())
	rows := n.DefaultDeny(k.Namespace(), d)
	if d == policy.Egress && ps.members.HasMembers(n.UnknownServerGroup(k.Namespace()).Name) {
		rows = withPortGroups(rows, n.UnknownServerRows(k.Namespace()))
	}
	return derived.Outcome{Rows: ps.withMigratedDenies(rows, n, k.Namespace(), d)}
}

// DesiredQoS returns the rules of a QoS as long as it selects at least one source address or port in audit mode.
func (ps *Policies) DesiredQoS(k rowgroup.Key) derived.Outcome {
	c := ps.compiled.Get(k).compiled
	for _, set := range c.Sources {
		audited := slices.Sorted(ps.members.MembersOf(auditedPortsListName(set.Row.Name)).All())
		if len(audited) > 0 || ps.members.MembersOf(set.Row.Name).Len() > 0 {
			return derived.Outcome{Rows: c.WithSourcePorts(audited)}
		}
	}
	return derived.Outcome{}
}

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

// The port of a migration's target needs further ACLs, with which the guest's connections go on (see package policy). It
// joins their port groups when it is created, so the switchover changes nothing here. When its phase ends, it moves to the
// groups of the next one in a single transaction. The groups exist only while they have ports.

// withMigratedRules returns the rows of a policy together with those for the migration targets that it selects.
func (ps *Policies) withMigratedRules(rows nbdb.Rows, c compiledPolicy) nbdb.Rows {
	p := c.policy()
	if p == nil {
		return rows
	}
	for _, phase := range policy.MigrationPhases() {
		if ps.members.HasMembers(p.MigratedGroup(c.network, phase).Name) {
			rows = withPortGroups(rows, p.MigratedRows(c.network, phase, c.compiled, ps.numbersOf))
		}
	}
	return rows
}

// withMigratedDenies returns the rows of a default deny together with those for the migration targets that it isolates.
func (ps *Policies) withMigratedDenies(rows nbdb.Rows, n policy.Network, namespace string, d policy.Direction) nbdb.Rows {
	for _, phase := range policy.MigrationPhases() {
		for _, oneWay := range []bool{false, true} {
			if ps.members.HasMembers(n.MigratedDenyGroup(namespace, d, phase, oneWay).Name) {
				rows = withPortGroups(rows, n.MigratedDeny(namespace, d, phase, oneWay))
			}
		}
	}
	return rows
}

// withPortGroups returns rows with further port groups and their ACLs.
func withPortGroups(rows, further nbdb.Rows) nbdb.Rows {
	rows.PortGroups = slices.Concat(rows.PortGroups, further.PortGroups)
	rows.ACLs = slices.Concat(rows.ACLs, further.ACLs)
	return rows
}

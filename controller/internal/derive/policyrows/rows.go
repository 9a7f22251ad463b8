// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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
	return derived.Outcome{Rows: ps.withMigratedDenies(n.DefaultDeny(k.Namespace(), d), n, k.Namespace(), d)}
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

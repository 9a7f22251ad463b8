// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// The port of a migration's target needs further ACLs, with which the guest's connections go on (see package policy). It
// joins their port groups when it is created, so the switchover changes nothing here. The groups exist only while they
// have ports.

// withMigratedRules returns the rows of a policy together with those for the migration targets that it selects.
func (ps *Policies) withMigratedRules(rows nbdb.Rows, c compiledPolicy) nbdb.Rows {
	p := c.policy()
	if p == nil || !ps.members.HasMembers(p.MigratedGroup(c.network).Name) {
		return rows
	}
	return withPortGroups(rows, p.MigratedRows(c.network, c.compiled, ps.numbersOf))
}

// withMigratedDenies returns the rows of a default deny together with those for the migration targets that it isolates.
func (ps *Policies) withMigratedDenies(rows nbdb.Rows, n policy.Network, namespace string, d policy.Direction) nbdb.Rows {
	for _, oneWay := range []bool{false, true} {
		if ps.members.HasMembers(n.MigratedDenyGroup(namespace, d, oneWay).Name) {
			rows = withPortGroups(rows, n.MigratedDeny(namespace, d, oneWay))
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

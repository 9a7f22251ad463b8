// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"slices"

	"github.com/google/uuid"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// recomputeKey is the key in a switch's external_ids that gets a new value with each change of ACLs.
const recomputeKey = "ovn-dhcp-ipam/recompute"

// recompute makes ovn-northd compute everything anew when ACLs change. It changes a switch, which
// ovn-northd never handles incrementally. OVN 25.03 needs that: if ovn-northd hears of a new port
// and a changed ACL at once, even from two transactions, it leaves the port out of its switch's
// multicast groups. Then no broadcast reaches the port.
func (s *Session) recompute(changes []Change) []operation {
	rules := func(c Change) bool { return c.touches(aclTable) }
	switches := func(c Change) bool { return c.touches(switchTable) }
	if !slices.ContainsFunc(changes, rules) || slices.ContainsFunc(changes, switches) {
		return nil
	}
	sw := s.switchOf(changes)
	if sw == nil {
		return nil
	}
	var d difference
	d.mutateMap(externalIDs, map[string]string{recomputeKey: uuid.NewString()}, nil)
	w := write{table: switchTable, uuid: sw.UUID, name: sw.Name, mutations: d.mutations}
	return w.operations()
}

// switchOf returns the switch of a group or network that the changes are about, since other switches
// may be those of another controller. If they name no network, any group's will do. It returns nil for none.
func (s *Session) switchOf(changes []Change) *nb.LogicalSwitch {
	groups, networks := map[string]bool{}, map[string]bool{}
	for _, c := range changes {
		groups[c.Key] = true
		for _, e := range c.edits {
			if network := networkOf(*cmp.Or(e.want, e.have).ids); network != "" {
				networks[network] = true
			}
		}
	}
	var fallback *nb.LogicalSwitch
	for _, row := range s.session.Rows(switchTable) {
		sw := row.(*nb.LogicalSwitch)
		switch {
		case !isGroup(owner(sw)):
		case groups[owner(sw)] || networks[networkOf(sw.ExternalIDs)]:
			return sw
		case len(networks) == 0:
			fallback = sw
		}
	}
	return fallback
}

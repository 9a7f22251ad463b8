// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// recomputeKey is the key in a switch's external_ids that gets a new value to make ovn-northd recompute.
const recomputeKey = "ovn-dhcp-ipam/recompute"

// Recompute makes ovn-northd compute everything anew, by a change to the switch of a group that it never
// handles incrementally. OVN 25.03 and 26.03 need that: if ovn-northd hears of a new port and, say, a changed
// ACL at once, even from two writers, it leaves the port out of its switch's multicast groups. Then no
// broadcast reaches the port. The errors are those of Apply.
func (s *Session) Recompute(ctx context.Context, key string) error {
	ops := touch(s.switchOf([]Change{{Key: key}}))
	if len(ops) == 0 {
		return nil
	}
	return s.transact(ctx, slices.Concat(s.held, ops))
}

// precaution is Recompute within a transaction that changes ACLs, for callers that can't see when it is needed.
func (s *Session) precaution(changes []Change) []operation {
	if s.southbound != nil && s.southbound.Connected() {
		return nil
	}
	rules := func(c Change) bool { return c.touches(aclTable) }
	switches := func(c Change) bool { return c.touches(switchTable) }
	if !slices.ContainsFunc(changes, rules) || slices.ContainsFunc(changes, switches) {
		return nil
	}
	return touch(s.switchOf(changes))
}

func touch(sw *nb.LogicalSwitch) []operation {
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

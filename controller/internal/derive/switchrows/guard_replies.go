// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// A network with a policy has a second pool of slots, for policy.ReplyGuard. Every open MAC address occupies one, even if it
// has no IP address. The addresses of a guest's other MAC addresses need no tracking there, because the node steers the
// packets from these to their owner.
//
// A guest that may choose its address is the exception. It needs connections from addresses that are never learned, such as
// one on a network whose subnet no lease shows.

func replySlotUsersListName(network string) string { return "reply slots on " + network }

// replySlotMembership records that an open MAC address needs a slot. The element is that address, followed by its sources.
func replySlotMembership(network string, client nbrows.Summary) nbrows.Membership {
	element := strings.Join([]string{client.MAC, client.Addrs, client.GrantedSources}, " ")
	return nbrows.Membership{Group: rowgroup.Slots(network), Row: replySlotUsersListName(network), Element: element}
}

// replyGuardRows returns the rows that keep a network's open ports from replying from the addresses of others.
func (g *Guards) replyGuardRows(network string) nbdb.Rows {
	if !g.policies.IsolatingOn.Has(network) {
		return nbdb.Rows{}
	}
	sources := map[string][]netip.Prefix{}
	for member := range g.members.MembersOf(replySlotUsersListName(network)).All() {
		mac, list, _ := strings.Cut(member, " ")
		sources[mac] = append(sources[mac], parseSources(list)...)
	}
	size := replyPoolSize(g.rows.Get(rowgroup.Slots(network)).ReplySlots, len(sources))
	var slots []policy.ReplySlot
	for _, mac := range hashIntoSlots(slices.Sorted(maps.Keys(sources)), size) {
		slots = append(slots, policy.ReplySlot{MAC: mac, Sources: sources[mac]})
	}
	return g.networks.PolicyNetwork(network).ReplyGuard(g.networks.Topology(network).Switch, slots)
}

// replyPoolSize returns how many slots a pool should have. It shrinks only when three quarters are free. Otherwise each start
// of a guest would add and delete ACLs while ports that stay open happen to fill the pool.
func replyPoolSize(existing, needed int) int {
	size := minSlots
	for size < max(existing, needed) {
		size *= 2
	}
	for size > minSlots && needed <= size/4 {
		size /= 2
	}
	return size
}

// parseSources returns the addresses and prefixes in a list that is separated by spaces.
func parseSources(list string) (sources []netip.Prefix) {
	for word := range strings.FieldsSeq(list) {
		if addr, err := netip.ParseAddr(word); err == nil {
			sources = append(sources, netip.PrefixFrom(addr, addr.BitLen()))
		} else if prefix, err := netip.ParsePrefix(word); err == nil {
			sources = append(sources, prefix)
		}
	}
	return sources
}

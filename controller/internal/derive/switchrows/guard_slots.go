// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// While a guest's address is not confirmed, its port is open: port security allows all IPv4 addresses. The guest may
// then use its own address, but not that of another open port. This takes one ACL for each open port, and adding an ACL
// makes ovn-northd recompute everything. A network with guests therefore has a pool of ready-made ACLs, called slots. A
// port occupies a slot while it is open.

// minSlots is the smallest size of a network's pool of ready-made ACLs, each of which can allow one guest its own
// address. The number is doubled until there are enough.
const minSlots = 4

// aclSlotMembership records that a guest's MAC address needs an ACL from the network's pool, which lets it send from an
// IPv4 address. The result is an element of a member list that exists only in memory.
func aclSlotMembership(network, mac, address string) nbrows.Membership {
	return nbrows.Membership{Group: rowgroup.Slots(network), Row: aclSlotUsersListName(network), Element: mac + " " + address}
}

func aclSlotUsersListName(network string) string { return "slots on " + network }

// DesiredGuestACLPool returns the rows of a network's pool of ready-made ACLs, each of which can allow one guest its own
// address. They are created, kept and deleted together with the network's other ACLs that restrict guests.
func (g *Guards) DesiredGuestACLPool(k rowgroup.Key) derived.Outcome {
	hasSwitch := g.rows.Get(rowgroup.Network(k.Network())).Present
	if len(g.networks.Served.Get(k.Network())) == 0 {
		return derived.Outcome{Keep: hasSwitch && g.rows.Get(k).Present}
	}
	if !g.hasGuests(k.Network()) {
		return derived.Outcome{}
	}
	addresses := map[string][]string{}
	for member := range g.members.MembersOf(aclSlotUsersListName(k.Network())).All() {
		mac, address, _ := strings.Cut(member, " ")
		addresses[mac] = append(addresses[mac], address)
	}
	var slots []policy.Slot
	for _, mac := range assignMACsToACLSlots(slices.Sorted(maps.Keys(addresses))) {
		slots = append(slots, policy.Slot{MAC: mac, Addresses: addresses[mac]})
	}
	rows := g.networks.PolicyNetwork(k.Network()).GuestSlots(g.networks.Topology(k.Network()).Switch, slots)
	rows.ACLs = append(rows.ACLs, g.learner.UnseenSlotACLs(k.Network(), len(slots))...)
	replies := g.replyGuardRows(k.Network())
	rows.AddressSets = append(rows.AddressSets, replies.AddressSets...)
	rows.ACLs = append(rows.ACLs, replies.ACLs...)
	return derived.Outcome{Rows: rows}
}

// assignMACsToACLSlots assigns guests to the slots of a pool of ready-made ACLs. It returns the MAC address in each
// slot, or "" for a free slot. macs must be sorted. The slots form a hash table, so the result doesn't depend on the
// order in which the ports came to need a slot, and adding a port moves few others.
func assignMACsToACLSlots(macs []string) []string {
	size := 1
	for size < len(macs) {
		size *= 2
	}
	return hashIntoSlots(macs, size)
}

// hashIntoSlots is assignMACsToACLSlots for a hash table of a given size, which must have room for all of macs.
func hashIntoSlots(macs []string, size int) []string {
	slots := make([]string, max(size, minSlots))
	for _, mac := range macs {
		number := int(crc32.ChecksumIEEE([]byte(mac)) % uint32(size))
		for slots[number] != "" {
			number = (number + 1) % size
		}
		slots[number] = mac
	}
	return slots
}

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

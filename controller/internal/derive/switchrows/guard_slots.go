// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// An open port may use its own address, but not that of another open port. That takes an ACL for each, and a new ACL
// costs ovn-northd a full recompute. So a network with guests has ACLs in stock, the slots, which ports take in turns.

const (
	// minSlots is the least number of slots. It doubles while that is too few.
	minSlots = 4
	// maxSlotNumber is beyond the slots of any switch, which has fewer ports.
	maxSlotNumber = 1 << 15
)

// slotMembership says that a MAC address needs a slot with an IPv4 address. No row has its name.
func slotMembership(network, mac, address string) membership {
	return membership{rowgroup.Slots(network), slotsOn(network), mac + " " + address}
}

func slotsOn(network string) string { return "slots on " + network }

// holdSlots records who has which slot, if the rows are those of slots.
func (st *State) holdSlots(k rowgroup.Key, rows nbdb.Rows) {
	if k.IsSlots() {
		st.slots.Set(k.Network(), policy.SlotsIn(rows), !rows.Empty())
	}
}

// desiredSlots returns the slots of a network. They come, stay and go like the guard in the network's own rows.
func (st *State) desiredSlots(k rowgroup.Key) Outcome {
	hasSwitch := st.rows.Get(rowgroup.Network(k.Network())).present
	if len(st.networks.served.Get(k.Network())) == 0 {
		return Outcome{Keep: hasSwitch && st.rows.Get(k).present}
	}
	if !st.hasGuests(k.Network()) {
		return Outcome{}
	}
	addresses := map[string][]string{}
	for member := range st.members.row(slotsOn(k.Network())).All() {
		mac, address, _ := strings.Cut(member, " ")
		addresses[mac] = append(addresses[mac], address)
	}
	var slots []policy.Slot
	for _, mac := range assignSlots(slices.Sorted(maps.Keys(addresses)), st.slots.Get(k.Network())) {
		slots = append(slots, policy.Slot{MAC: mac, Addresses: addresses[mac]})
	}
	return Outcome{Rows: st.networks.compiler(k.Network()).GuestSlots(st.networks.topology(k.Network()).Switch, slots)}
}

// assignSlots returns the MAC address of each slot; "" for a free one. Those that have a slot keep it, and the others
// get the first free ones.
func assignSlots(macs []string, had map[string]int) []string {
	slots := make([]string, minSlots)
	reach := func(number int) {
		for len(slots) <= number {
			slots = append(slots, make([]string, len(slots))...)
		}
	}
	var waiting []string
	for _, mac := range macs {
		number, ok := had[mac]
		// Somebody else may have written any number, or two addresses into one slot.
		if !ok || number < 0 || number > maxSlotNumber || number < len(slots) && slots[number] != "" {
			waiting = append(waiting, mac)
			continue
		}
		reach(number)
		slots[number] = mac
	}
	for number := 0; len(waiting) > 0; number++ {
		if reach(number); slots[number] == "" {
			slots[number], waiting = waiting[0], waiting[1:]
		}
	}
	return slots
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// BeginRound sets the time that derivations see, and makes the groups due whose time has come.
func (st *State) BeginRound(now time.Time) {
	clear(st.derivedPorts)
	st.derivations.Advance(now)
}

// DeriveDue derives again what a change has made due. An event changes a fact, such as a pod, and so makes all due
// that was derived from it. What is derived here are facts, too, so more can become due. This ends when
// nothing new follows.
//
// The order is: which NADs are served, which policies there are on each network, and to which port groups and address
// sets each port belongs. Rows come last: DeriveDue only adds their groups to keys, and the loop compares them with the
// database.
func (st *State) DeriveDue(keys map[rowgroup.Key]bool) {
	d := st.derivations
	for k := range keys {
		d.MarkDue(k)
	}
	for d.HasDue() {
		if d.IsDue(rowgroup.NADStatus()) {
			d.Run(rowgroup.NADStatus(), st.networks.decideNADs)
			continue
		}
		due := d.TakeDue()
		for k := range due { // first, so that no port is derived with some of the policies
			if k.IsCompile() {
				d.Run(k, func() { st.policyObjects.compile(k.PolicyObject()) })
			}
		}
		for k := range due {
			if k.HasRows() {
				keys[k] = true
			}
			if k.IsPort() || k.Kind == rowgroup.KindSelection && d.Has(k) {
				st.deriveMemberships(k.Port(), keys)
			}
		}
	}
}

// deriveMemberships derives what a port belongs to. A change of that doesn't concern the port's own row, unless the row
// doesn't exist yet: it may have had to wait for a port group.
func (st *State) deriveMemberships(port rowgroup.Key, keys map[rowgroup.Key]bool) {
	if st.derivations.IsDue(port) || !st.rows.Get(port).present {
		keys[port] = true
	}
	st.setMemberships(port)
}

// UpdateMemberships derives anew what those ports belong to that have become due since DeriveDue. An earlier transaction
// of the round may have freed an address for them. It must precede Derive, after which a port is no longer due.
func (st *State) UpdateMemberships(keys []rowgroup.Key) {
	for _, k := range keys {
		if k.IsPort() && st.derivations.IsDue(k) {
			st.setMemberships(k)
		}
	}
}

func (st *State) setMemberships(port rowgroup.Key) {
	st.derivations.Run(port, func() {
		st.members.set(port, st.membershipsOf(port))
		st.beginLease(port)
	})
}

// Derive derives a group's rows and passes them to plan, which reports whether something has to be written. What plan
// reads of the State counts as read by the group, which becomes due when that changes.
func (st *State) Derive(k rowgroup.Key, plan func(Outcome) (write bool)) {
	st.derivations.Run(k, func() {
		out := st.desired(k)
		if !plan(out) && st.isOver(k, out) {
			st.derivations.End(k)
			st.derivations.End(rowgroup.Selection(k))
		}
	})
}

// Keys returns the keys of all groups that have or want rows.
func (st *State) Keys() map[rowgroup.Key]bool {
	keys := map[rowgroup.Key]bool{}
	for k := range st.derivations.Keys() {
		if k.HasRows() {
			keys[k] = true
		}
	}
	return keys
}

// HasDue reports whether another round has something to derive.
func (st *State) HasDue() bool { return st.derivations.HasDue() }

// DueAt makes a group due at a time, unless it waits for an earlier one.
func (st *State) DueAt(k rowgroup.Key, t time.Time) { st.derivations.DueAt(k, t) }

// NextDue returns the earliest time that a group waits for; ok is false if none waits.
func (st *State) NextDue() (t time.Time, ok bool) { return st.derivations.NextDue() }

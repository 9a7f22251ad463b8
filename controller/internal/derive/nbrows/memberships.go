// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Memberships holds the members of port groups and address sets. Each port lists the rows that it belongs to, so a
// change to one port causes no work for the others.
type Memberships struct {
	derivations *derivation.Graph

	rows   map[string]*memberRow // by name, only those with members
	byPort map[rowgroup.Key][]storedMembership
	// memberReaders tracks the derivations that read a row's members. emptinessReaders tracks those that read only
	// whether the row has any.
	memberReaders, emptinessReaders *derivation.Signals[string]
}

type memberRow struct {
	group   rowgroup.Key // the rows with which this one is written
	name    string
	members *nbdb.Members
}

// Membership says that a port group or address set contains an element, such as a port's name or an address.
type Membership struct {
	Group   rowgroup.Key // the rows with which this one is written
	Row     string
	Element string
}

// storedMembership is the compact form of a membership. It points to the row and doesn't repeat its name and group,
// because a row can have many members.
type storedMembership struct {
	row     *memberRow
	element string
}

// NewMemberships returns Memberships without members.
func NewMemberships(d *derivation.Graph) *Memberships {
	return &Memberships{
		derivations:      d,
		rows:             map[string]*memberRow{},
		byPort:           map[rowgroup.Key][]storedMembership{},
		memberReaders:    facts.NewSignals[string](d),
		emptinessReaders: facts.NewSignals[string](d),
	}
}

// HasMembers reports whether a row has members. The running derivation doesn't depend on which these are.
func (ms *Memberships) HasMembers(name string) bool {
	ms.emptinessReaders.DependOn(name)
	return ms.rows[name] != nil
}

// MembersOf returns the members of a row, which the caller must not change.
func (ms *Memberships) MembersOf(name string) *nbdb.Members {
	ms.memberReaders.DependOn(name)
	if row := ms.rows[name]; row != nil {
		return row.members
	}
	return nbdb.NewMembers() // not stored, since the row may not be wanted any more
}

// FillMembers sets the members of the port groups and address sets in rows.
func (ms *Memberships) FillMembers(rows *nbdb.Rows) {
	rows.PortGroups, rows.AddressSets = slices.Clone(rows.PortGroups), slices.Clone(rows.AddressSets)
	for i := range rows.PortGroups {
		rows.PortGroups[i].Ports = ms.MembersOf(rows.PortGroups[i].Name)
	}
	for i := range rows.AddressSets {
		rows.AddressSets[i].Addresses = ms.MembersOf(rows.AddressSets[i].Name)
	}
}

// PortGroups returns the keys of the port groups and other member lists that contain port k itself, and not just its
// addresses.
func (ms *Memberships) PortGroups(k rowgroup.Key) []rowgroup.Key {
	var out []rowgroup.Key
	port := k.PortName()
	for _, p := range ms.byPort[k] {
		if p.element == port {
			out = append(out, p.row.group)
		}
	}
	return out
}

// ReplaceForPort sets which port groups and address sets a port belongs to.
func (ms *Memberships) ReplaceForPort(k rowgroup.Key, memberships []Membership) {
	now := make([]storedMembership, 0, len(memberships))
	for _, m := range memberships {
		row := ms.rows[m.Row]
		if row == nil {
			row = &memberRow{m.Group, m.Row, nbdb.NewMembers()}
			ms.rows[m.Row] = row
			ms.emptinessReaders.Changed(m.Row)
			ms.derivations.Begin(m.Group)
		}
		if !row.members.Has(m.Element) {
			ms.memberReaders.Changed(m.Row)
		}
		row.members.Add(m.Element)
		now = append(now, storedMembership{row, m.Element})
	}
	for _, p := range ms.byPort[k] {
		p.row.members.Remove(p.element)
		if !p.row.members.Has(p.element) {
			ms.memberReaders.Changed(p.row.name)
		}
		if p.row.members.Len() == 0 {
			delete(ms.rows, p.row.name)
			ms.emptinessReaders.Changed(p.row.name)
		}
	}
	ms.byPort[k] = now
	if len(now) == 0 {
		delete(ms.byPort, k)
	}
}

// IsMember reports whether a port has any membership.
func (ms *Memberships) IsMember(k rowgroup.Key) bool {
	return len(ms.byPort[k]) > 0
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// memberships has the members of port groups and address sets. Each port says what it belongs to,
// so a change of one port costs nothing for the others.
type memberships struct {
	derivations *graph

	rows map[string]*memberRow // by name, only those with members
	of   map[rowgroup.Key][]memberOf
	// members has the readers of a row's members; any has the readers of whether it has any.
	members, any *signals[string]
}

type memberRow struct {
	group   rowgroup.Key // of the row
	name    string
	members *nbdb.Members
}

// membership is one element of one row.
type membership struct {
	group   rowgroup.Key // of the row
	row     string
	element string
}

// memberOf is how a membership is stored. It points to the row, since a row can have many members.
type memberOf struct {
	row     *memberRow
	element string
}

func newMemberships(d *graph) *memberships {
	return &memberships{
		derivations: d,
		rows:        map[string]*memberRow{},
		of:          map[rowgroup.Key][]memberOf{},
		members:     facts.NewSignals[string](d),
		any:         facts.NewSignals[string](d),
	}
}

func (r *memberships) has(name string) bool {
	r.any.DependOn(name)
	return r.rows[name] != nil
}

func (r *memberships) row(name string) *nbdb.Members {
	r.members.DependOn(name)
	if row := r.rows[name]; row != nil {
		return row.members
	}
	return nbdb.NewMembers() // not stored, since the row may not be wanted any more
}

// fill gives wanted port groups and address sets their members.
func (r *memberships) fill(rows *nbdb.Rows) {
	rows.PortGroups, rows.AddressSets = slices.Clone(rows.PortGroups), slices.Clone(rows.AddressSets)
	for i := range rows.PortGroups {
		rows.PortGroups[i].Ports = r.row(rows.PortGroups[i].Name)
	}
	for i := range rows.AddressSets {
		rows.AddressSets[i].Addresses = r.row(rows.AddressSets[i].Name)
	}
}

// portGroups returns the groups of rows that have the port itself as a
// member, not just its addresses.
func (r *memberships) portGroups(k rowgroup.Key) []rowgroup.Key {
	var out []rowgroup.Key
	port := k.PortName()
	for _, p := range r.of[k] {
		if p.element == port {
			out = append(out, p.row.group)
		}
	}
	return out
}

// set replaces the memberships of a port.
func (r *memberships) set(k rowgroup.Key, memberships []membership) {
	now := make([]memberOf, 0, len(memberships))
	for _, m := range memberships {
		row := r.rows[m.row]
		if row == nil {
			row = &memberRow{m.group, m.row, nbdb.NewMembers()}
			r.rows[m.row] = row
			r.any.Changed(m.row)
			r.derivations.Begin(m.group)
		}
		if !row.members.Has(m.element) {
			r.members.Changed(m.row)
		}
		row.members.Add(m.element)
		now = append(now, memberOf{row, m.element})
	}
	for _, p := range r.of[k] {
		if p.row.members.Remove(p.element); !p.row.members.Has(p.element) {
			r.members.Changed(p.row.name)
		}
		if p.row.members.Len() == 0 {
			delete(r.rows, p.row.name)
			r.any.Changed(p.row.name)
		}
	}
	if r.of[k] = now; len(now) == 0 {
		delete(r.of, k)
	}
}

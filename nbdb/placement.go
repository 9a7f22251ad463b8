// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"fmt"
	"strings"
)

// placeKey is the key of external_ids under which a row of ours has the name of the row that refers to it.
const placeKey = "ovn-dhcp-ipam/on"

// reference names a column.
type reference struct{ table, column string }

// noun returns what messages call a row of a table.
func noun(table string) string {
	if table == portTable {
		return "port"
	}
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(table, "Logical_"), "_", " "))
}

// move says how a row gets to its place.
type move struct {
	// parent is the row that has to refer to this one, in column. It is nil if nothing has to change. An
	// adopted row has to be on its parent already. Otherwise we would have to take it from somebody else's row.
	parent  *record
	column  string
	adopted bool
	// detached is set if the row has to be removed from its present parent. The transaction looks
	// for that in all columns that can refer to the row, since others can have moved it.
	detached bool
}

// arrange finds the parent of each row in the edits. That is a row that this change creates or
// adopts, or one of parents.
func (c *Change) arrange(parents []*record) error {
	var there, leaving []*record
	for _, e := range c.edits {
		if e.want != nil && e.want.table.isParent() {
			there = append(there, e.want)
		} else if e.want == nil && e.have.table.isParent() {
			leaving = append(leaving, e.have)
		}
	}
	there = append(there, parents...)
	for i := range c.edits {
		e := &c.edits[i]
		if cmp.Or(e.want, e.have).table.parents == nil {
			continue
		}
		stays := e.have != nil && e.want != nil
		e.adopted = stays && *e.have.owner != c.Key
		moves := stays && !e.adopted && e.have.moves(e.want)
		if e.want == nil || moves {
			parent, _ := e.have.parent(leaving)
			e.detached = parent == nil // if the parent goes, the server removes this row with it
		}
		if stays && !moves && !e.adopted || e.want == nil {
			continue
		}
		if e.parent, e.column = e.want.parent(there); e.parent == nil {
			var nouns []string
			for _, in := range e.want.table.parents {
				nouns = append(nouns, noun(in.table))
			}
			return fmt.Errorf("write %s %s: OVN's northbound database has no %s %s that belongs to ovn-dhcp-ipam",
				noun(e.want.table.name), e.want.name, strings.Join(nouns, " or "), *e.want.parentName)
		}
	}
	return nil
}

// parent returns the row among these that refers to this one, and the column in which it does.
func (r *record) parent(among []*record) (parent *record, column string) {
	for _, in := range r.table.parents {
		for _, p := range among {
			if p.table.name == in.table && p.name == *r.parentName && p.name != "" {
				return p, in.column
			}
		}
	}
	return nil, ""
}

func (r *record) moves(want *record) bool {
	if r.table.storesParent {
		return *r.parentName != *want.parentName
	}
	network := func(r *record) string { return cmp.Or((*r.ids)[NetworkKey], (*r.ids)[ownNetworkKey]) }
	return network(r) != network(want)
}

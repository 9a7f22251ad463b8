// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"maps"
	"slices"
	"strings"
)

// Columns that every table has. A row has fields of its own for some keys of externalIDs.
const (
	uuidColumn  = "_uuid"
	externalIDs = "external_ids"
)

// record is a row of any table. It points into the row that it describes.
type record struct {
	owner *string
	// on says where the row is, if it exists only as long as another row refers to it.
	on      place
	columns []column
	uuid    *string
	table   string
	name    string             // or its id, if no name identifies the table's rows
	ids     *map[string]string // external_ids without the keys that the row has fields for
}

// storedIDs returns external_ids as they are in the database.
func (r *record) storedIDs() map[string]string {
	ids := maps.Clone(*r.ids)
	if ids == nil {
		ids = map[string]string{}
	}
	if *r.owner != "" {
		ids[OwnerKey] = *r.owner
	}
	if r.on.noted && *r.on.parent != "" {
		ids[placeKey] = *r.on.parent
	}
	return ids
}

// read completes a row that has the columns of a session's row. It brings its Members up to date, and moves the keys
// that the row has fields for from external_ids to these fields. portName returns the name of a port with a UUID.
func (r *record) read(portName func(uuid string) (string, bool)) {
	for _, c := range r.columns {
		if m, large := c.field.(**Members); large && c.option == optionNames {
			(*m).lookUp(portName)
		} else if large {
			(*m).look()
		}
	}
	ids := maps.Clone(*r.ids) // the session's row has the same map
	*r.owner = ids[OwnerKey]
	delete(ids, OwnerKey)
	if r.on.noted {
		*r.on.parent = ids[placeKey]
		delete(ids, placeKey)
	}
	*r.ids = ids
}

// differ returns what takes the row to the wanted one.
func (r *record) differ(want *record) difference {
	var d difference
	for i, c := range r.columns {
		if c.name != externalIDs {
			d.compare(c, want.columns[i])
		} else {
			d.mutateMap(c.name, r.storedIDs(), want.storedIDs())
		}
	}
	d.dropKeys(r, want, isManagedKey)
	return d
}

// dump returns a title and a line for each value, for logs and tests.
func (r *record) dump(members bool) string {
	columns := slices.DeleteFunc(slices.Clone(r.columns), func(c column) bool {
		_, large := c.field.(**Members)
		return c.name == uuidColumn || isName(c.name, c.option) || large && !members
	})
	for i, c := range columns {
		if c.name == externalIDs {
			ids := r.storedIDs()
			delete(ids, placeKey)
			columns[i].field = &ids
		}
	}
	if in := r.on.in; in != nil {
		parent := "on"
		if len(in) == 1 {
			parent = noun(in[0].table)
		}
		columns = append(columns, column{name: "(" + parent + ")", field: r.on.parent})
	}
	slices.SortFunc(columns, func(a, b column) int { return strings.Compare(a.name, b.name) })
	var b strings.Builder
	b.WriteString(r.table + " " + r.name + "\n")
	for _, c := range columns {
		c.dump(&b)
	}
	return b.String()
}

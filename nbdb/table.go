// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/google/uuid"
	"github.com/ovn-org/libovsdb/model"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/nbschema"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// table describes a table in which groups have rows.
type table struct {
	name string
	rows rowList
	// columns are monitored, compared and written.
	columns []string
	// Of these columns, only OVN writes those in readOnly, and OVN 23.03 lacks those in optional.
	readOnly, optional []string
	// members is the column, if any, that rows have as Members. With membersArePorts its elements
	// are names of ports there, and UUIDs in the database.
	members         string
	membersArePorts bool
	// parents are the columns that can refer to a row, if it exists only as long as one of them does.
	parents []reference
	// storesParent is set if a row has its parent's name under placeKey. A port doesn't: it is on the
	// switch of its network.
	storesParent bool
	// selected is set if a HostClient need not have the table: see ovsdb.Table.Selected.
	selected bool
	// optionalTable is set if OVN 23.03 lacks the table.
	optionalTable bool
	// marked is set if only the rows with OwnTopologyKey are read, since others may have very many.
	marked bool
	// refersToRoot is set if a row can keep another one of its group from being deleted.
	refersToRoot bool
	// emptied is set if rows are retired before they are deleted: see retire.go. It has an empty value for each column that we
	// write, except for the name and external_ids. The table must have a column "ports", and no other may refer to it.
	emptied libovsdb.Row
	// randomUUID is set if a row that is created again must get another UUID: see retire.go.
	randomUUID bool
	// pack is as ovsdb.Table.Pack.
	pack func(row any) ovsdb.Packed
}

// rowModel is a pointer to a model of package nb.
type rowModel interface {
	model.ComparableModel
	GetUUID() string
	GetExternalIDs() map[string]string
}

// row is a pointer to one of the row types in rows.go.
type row interface {
	header() header
	// toModel returns the row's model with these external_ids, and without UUID and Members.
	toModel(ids map[string]string) rowModel
}

// rowList gives access to one table's field of Rows.
type rowList struct {
	empty rowModel
	len   func(*Rows) int
	at    func(r *Rows, i int) row
	add   func(*Rows, rowModel) row
	clone func(*Rows) // replaces the slice by a copy
}

// rowPointer is *R, for a row type R.
type rowPointer[R any] interface {
	*R
	row
}

func rowsOf[R any, P rowPointer[R], M rowModel](field func(*Rows) *[]R, fromModel func(M) R) rowList {
	return rowList{
		empty: P(new(R)).toModel(nil),
		len:   func(r *Rows) int { return len(*field(r)) },
		at:    func(r *Rows, i int) row { return P(&(*field(r))[i]) },
		add: func(r *Rows, m rowModel) row {
			list := field(r)
			*list = append(*list, fromModel(m.(M)))
			return P(&(*list)[len(*list)-1])
		},
		clone: func(r *Rows) { *field(r) = slices.Clone(*field(r)) },
	}
}

// newUUID returns the UUID for a row that is to be inserted.
func (t *table) newUUID(name string) string {
	if t.randomUUID {
		return uuid.NewString()
	}
	return rowUUID(t.name, name)
}

func (t *table) record(r row) record { return record{table: t, row: r, header: r.header()} }

// records returns records that point into the table's rows.
func (t *table) records(rows *Rows) []record {
	records := make([]record, t.rows.len(rows))
	for i := range records {
		records[i] = t.record(t.rows.at(rows, i))
	}
	return records
}

// northbound returns the models of allTables, bound to their schema.
var northbound = sync.OnceValue(func() *ovsdb.Database {
	var monitored []ovsdb.Table
	for _, t := range allTables {
		monitored = append(monitored, ovsdb.Table{
			Name: t.name, Row: t.rows.empty, Columns: t.columns, Optional: t.optional, Keys: handles, Selected: t.selected,
			LargeSet: t.members, NewSet: func() ovsdb.Set { return &Members{} },
			OptionalTable: t.optionalTable, Where: t.where(), Pack: t.pack,
		})
	}
	return ovsdb.MustDatabase(schema(), monitored...)
})

// schema returns OVN's schema. It is read only once, since that takes milliseconds.
var schema = sync.OnceValue(func() libovsdb.DatabaseSchema { return nbschema.Extend(nb.Schema()) })

func (t *table) where() []libovsdb.Condition {
	if !t.marked {
		return nil
	}
	return []libovsdb.Condition{isMarked()}
}

// isParent reports whether rows of other tables can exist only as long as one of this table refers to them.
func (t *table) isParent() bool { return parentTables()[t.name] }

var parentTables = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{}
	for _, t := range allTables {
		for _, in := range t.parents {
			names[in.table] = true
		}
	}
	return names
})

const externalIDs = "external_ids"

// record is a row of any table.
type record struct {
	table *table
	row   row
	header
}

// header points to the fields that rows of different tables have in common.
type header struct {
	name        string // or the row's id, if no name identifies the table's rows
	uuid, owner *string
	ids         *map[string]string // external_ids without the keys that the row has fields for
	parentName  *string            // nil if the table has no parents; "" if unknown
	members     **Members          // nil if the table has none
}

// idOf returns the id of a row that has no unique name.
func idOf(ids map[string]string) string { return cmp.Or(ids[IDKey], ids[OwnIDKey]) }

// model returns the row as the database has it, without UUID and Members.
func (r *record) model() rowModel {
	ids := make(map[string]string, len(*r.ids)+2)
	maps.Copy(ids, *r.ids)
	if *r.owner != "" {
		ids[OwnerKey] = *r.owner
	}
	if r.table.storesParent && *r.parentName != "" {
		ids[placeKey] = *r.parentName
	}
	return r.row.toModel(ids)
}

// add appends the row for one of a session's, without Members. It moves the keys that the row has fields for
// from external_ids to these fields.
func (t *table) add(rows *Rows, stored any) header {
	m, ids := modelOf(stored)
	h := t.rows.add(rows, m).header()
	*h.uuid = m.GetUUID()
	*h.owner = ids[OwnerKey]
	delete(ids, OwnerKey)
	if t.storesParent {
		*h.parentName = ids[placeKey]
		delete(ids, placeKey)
	}
	*h.ids = ids
	return h
}

// modelOf returns the model of a session's row, and its external_ids in a map that the caller may change.
func modelOf(stored any) (rowModel, map[string]string) {
	if packed, ok := stored.(packedRow); ok {
		m := packed.Unpack().(rowModel)
		return m, m.GetExternalIDs()
	}
	m := stored.(rowModel)
	return m, maps.Clone(m.GetExternalIDs())
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"maps"
)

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
	if packed, ok := stored.(*packedPort); ok {
		m := packed.Unpack().(rowModel)
		return m, m.GetExternalIDs()
	}
	m := stored.(rowModel)
	return m, maps.Clone(m.GetExternalIDs())
}

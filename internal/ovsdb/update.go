// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"github.com/ovn-org/libovsdb/updates"
)

// rowUpdate is <row-update2> (ovsdb-server(7), 4.1.14): what happens to a row, with the columns for that.
type rowUpdate map[string]map[string]any

// take applies <table-updates2>. Calls must not overlap.
func (r *rows) take(text json.RawMessage) error {
	var tables map[string]map[string]rowUpdate
	if err := json.Unmarshal(text, &tables); err != nil {
		return fmt.Errorf("update: %w", err)
	}
	changes, err := r.decode(tables)
	if err != nil {
		return err
	}
	r.apply(changes)
	return nil
}

func (r *rows) decode(tables map[string]map[string]rowUpdate) ([]rowChange, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	var changes []rowChange
	for name, rows := range tables {
		t := r.tables[name]
		if t == nil {
			return nil, fmt.Errorf("update of table %s, which is not monitored", name)
		}
		for uuid, update := range rows {
			change, err := t.decode(uuid, update)
			if err != nil {
				return nil, fmt.Errorf("update of %s %s: %w", name, uuid, err)
			}
			changes = append(changes, change)
			delete(rows, uuid) // the first message has all rows, which needn't be in memory twice
		}
	}
	return changes, nil
}

// decode returns what an update makes of a row.
func (t *table) decode(uuid string, update rowUpdate) (rowChange, error) {
	change := rowChange{table: t, uuid: uuid, before: t.rows[uuid]}
	kind, ok := update.kind(change.before != nil)
	if !ok {
		return change, fmt.Errorf("unexpected change %v of row %v", slices.Sorted(maps.Keys(update)), change.before)
	}
	if kind == "delete" {
		return change, nil
	}
	row, toggled, err := t.parseColumns(update[kind])
	if err != nil {
		return change, err
	}
	parsed := libovsdb.RowUpdate2{Insert: &row}
	if kind == "modify" {
		parsed = libovsdb.RowUpdate2{Modify: &row}
	}
	var result updates.ModelUpdates
	if err := result.AddRowUpdate2(t.db.Model, t.Name, uuid, change.before, parsed); err != nil {
		return change, err
	}
	change.toggled = toggled
	change.after = result.GetModel(t.Name, uuid)
	if change.after == nil { // only the large set has changed
		change.after = change.before
	}
	return change, nil
}

// kind returns the update's only member, and whether that is possible for a row that exists or doesn't.
func (u rowUpdate) kind(exists bool) (string, bool) {
	if len(u) != 1 {
		return "", false
	}
	for kind := range u {
		switch kind {
		case "initial", "insert":
			return kind, !exists
		case "modify", "delete":
			return kind, exists
		}
	}
	return "", false
}

// parseColumns returns the columns for the model, and the elements of the large set. It reuses columns.
func (t *table) parseColumns(columns map[string]any) (row libovsdb.Row, toggled []string, err error) {
	for column, value := range columns {
		if !slices.Contains(t.Columns, column) {
			return nil, nil, fmt.Errorf("column %s is not monitored", column)
		}
		if columns[column], err = parseValue(value); err != nil {
			return nil, nil, fmt.Errorf("column %s: %w", column, err)
		}
	}
	value, ok := columns[t.LargeSet]
	if !ok {
		return columns, nil, nil
	}
	delete(columns, t.LargeSet)
	elements, err := libovsdb.OvsToNative(t.largeSetSchema(), value)
	if err != nil {
		return nil, nil, fmt.Errorf("column %s: %w", t.LargeSet, err)
	}
	return columns, elements.([]string), nil
}

func (t *table) largeSetSchema() *libovsdb.ColumnSchema {
	return t.db.Model.Schema.Tables[t.Name].Columns[t.LargeSet]
}

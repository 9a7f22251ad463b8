// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// Table says what to monitor of a table.
type Table struct {
	Name string
	// Row points to a struct that has a field for each column to monitor, like the generated
	// models. A server that lacks one of the columns is refused, unless its tag has IfExists.
	Row any
	// Where selects the rows that meet at least one of these conditions. Without any, all rows are monitored.
	Where []libovsdb.Condition
	// Keys returns the keys by which Find finds a row. It may be nil.
	Keys func(row any) []string
}

// rows is a copy of tables. A row is a pointer to a struct of its Table's type. It is never
// changed, but replaced. Callers must not change it either.
type rows struct {
	mu        sync.RWMutex
	tables    map[string]*table
	followers []func(table string, before, after any)
	changed   chan struct{} // closed and replaced at every change
}

type table struct {
	Table
	layout

	rows  map[string]any      // by UUID
	found map[string][]string // UUIDs by key
}

func newRows() *rows { return &rows{tables: map[string]*table{}, changed: make(chan struct{})} }

// Copy is a copy of tables for callers that learn of changes other than by a Session.
type Copy struct{ *rows }

// NewCopy returns a copy that has no rows yet.
func NewCopy(tables []Table) Copy {
	c := Copy{newRows()}
	c.add(tables)
	return c
}

// Take applies <table-updates2> (ovsdb-server(7), 4.1.14), and tells the followers.
func (c Copy) Take(updates json.RawMessage) error { return c.take(updates) }

// add adds tables, and returns the <monitor-cond-requests> for them (ovsdb-server(7), 4.1.12).
func (r *rows) add(monitored []Table) map[string]libovsdb.MonitorRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	requests := map[string]libovsdb.MonitorRequest{}
	for _, t := range monitored {
		l := layoutOf(t.Row)
		r.tables[t.Name] = &table{t, l, map[string]any{}, map[string][]string{}}
		requests[t.Name] = libovsdb.MonitorRequest{Columns: slices.Sorted(maps.Keys(l.fields)), Where: t.Where}
	}
	return requests
}

// Row returns the row of a table with this UUID, or nil.
func (r *rows) Row(table, uuid string) any {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.tables[table].rows[uuid]
}

// Rows returns all rows of a table.
func (r *rows) Rows(table string) []any {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Values(r.tables[table].rows))
}

// Select returns the rows of a table that match; M is the struct of its rows.
func Select[M any](s *Session, table string, match func(*M) bool) []*M {
	var matching []*M
	for _, row := range s.Rows(table) {
		if m := row.(*M); match(m) {
			matching = append(matching, m)
		}
	}
	return matching
}

// Find returns the rows of a table that have one of the keys, each once.
func (r *rows) Find(table string, keys ...string) []any {
	r.mu.RLock()
	defer r.mu.RUnlock()
	t := r.tables[table]
	var uuids []string
	for _, key := range keys {
		uuids = append(uuids, t.found[key]...)
	}
	slices.Sort(uuids)
	var rows []any
	for _, uuid := range slices.Compact(uuids) {
		rows = append(rows, t.rows[uuid])
	}
	return rows
}

// Follow calls changed for each row that is inserted (before is nil), changed or deleted (after is nil)
// from now on, in the server's order. The copy already has the change. No further message from the server
// is read until changed returns. So changed must be quick, and must not wait for a transaction.
func (r *rows) Follow(changed func(table string, before, after any)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.followers = append(r.followers, changed)
}

// Changed returns a channel that is closed at the next change of a row.
func (r *rows) Changed() <-chan struct{} {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.changed
}

type event struct {
	table         string
	before, after any
}

// tableUpdates is <table-updates2> (ovsdb-server(7), 4.1.14): by table and UUID, what happens to a
// row, with the columns for that.
type tableUpdates map[string]map[string]map[string]map[string]any

// take applies all changes of an update at once, and then tells the followers.
func (r *rows) take(tables json.RawMessage) error {
	var updates tableUpdates
	if err := json.Unmarshal(tables, &updates); err != nil {
		return fmt.Errorf("update: %w", err)
	}
	r.mu.Lock()
	events, err := r.apply(updates)
	followers := r.followers
	close(r.changed)
	r.changed = make(chan struct{})
	r.mu.Unlock()
	for _, e := range events {
		for _, tell := range followers {
			tell(e.table, e.before, e.after)
		}
	}
	return err
}

func (r *rows) apply(updates tableUpdates) (events []event, err error) {
	for name, rows := range updates {
		t := r.tables[name]
		if t == nil {
			return nil, fmt.Errorf("update of table %s, which is not monitored", name)
		}
		for uuid, update := range rows {
			before := t.rows[uuid]
			after, err := t.after(before, uuid, update)
			if err != nil {
				return nil, fmt.Errorf("update of %s %s: %w", name, uuid, err)
			}
			t.put(uuid, before, after)
			events = append(events, event{name, before, after})
		}
	}
	return events, nil
}

// after returns a row after an update, or nil if it is gone.
func (t *table) after(before any, uuid string, update map[string]map[string]any) (any, error) {
	for what, columns := range update {
		isNew := what == "initial" || what == "insert"
		switch {
		case len(update) > 1 || isNew != (before == nil):
		case isNew || what == "modify":
			return t.next(before, uuid, columns)
		case what == "delete":
			return nil, nil
		}
	}
	return nil, fmt.Errorf("unexpected change %v of row %v", slices.Sorted(maps.Keys(update)), before)
}

func (t *table) put(uuid string, before, after any) {
	if after == nil {
		delete(t.rows, uuid)
	} else {
		t.rows[uuid] = after
	}
	was, now := t.keys(before), t.keys(after)
	if slices.Equal(was, now) {
		return
	}
	for _, key := range was {
		t.found[key] = slices.DeleteFunc(t.found[key], func(u string) bool { return u == uuid })
		if len(t.found[key]) == 0 {
			delete(t.found, key)
		}
	}
	for _, key := range now {
		t.found[key] = append(t.found[key], uuid)
	}
}

func (t *table) keys(row any) []string {
	if row == nil || t.Keys == nil {
		return nil
	}
	return t.Keys(row)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"github.com/ovn-org/libovsdb/updates"
)

// rows is a copy of tables. A row is a pointer to its Table's model, or what Table.Pack makes of that. It is never
// changed, but replaced. Callers must not change it either.
type rows struct {
	mu        sync.RWMutex
	tables    map[string]*table
	followers []func(table string, before, after any)
	changed   chan struct{}  // closed and replaced at every change
	recent    *recentStrings // only for take
}

type table struct {
	Table
	db *Database
	// lacking is set, before the session is served, if the server lacks the table.
	lacking bool
	// lackingColumns are the optional columns that the server is known to lack.
	lackingColumns []string

	rows  map[string]any      // by UUID
	sets  map[string]Set      // by UUID, if there is a LargeSet
	found map[string][]string // UUIDs by key
}

func newRows() *rows {
	return &rows{tables: map[string]*table{}, changed: make(chan struct{}), recent: newRecentStrings()}
}

// Copy is a copy of tables for callers that learn of changes other than by a Session.
type Copy struct{ *rows }

// NewCopy returns a copy that has no rows yet.
func NewCopy(db *Database) Copy {
	c := Copy{newRows()}
	c.add(db)
	return c
}

// Take applies <table-updates2> (ovsdb-server(7), 4.1.14), and tells the followers.
func (c Copy) Take(updates json.RawMessage) error { return c.take(updates) }

// add adds the tables of a database.
func (r *rows) add(db *Database) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range db.tables {
		r.tables[t.Name] = &table{Table: t, db: db, rows: map[string]any{}, sets: map[string]Set{}, found: map[string][]string{}}
	}
}

// Serves reports whether the server has a table. Only a Table.OptionalTable can be missing.
func (r *rows) Serves(table string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return !r.tables[table].lacking
}

func (r *rows) setLacking(table string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tables[table].lacking = true
}

// ServesColumn is false for one of Table.Optional that the server lacks. A host's client doesn't tell that.
func (r *rows) ServesColumn(table, column string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return !slices.Contains(r.tables[table].lackingColumns, column)
}

func (r *rows) setLackingColumns(table string, columns []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tables[table].lackingColumns = columns
}

// Row returns the row of a table with this UUID, or nil.
func (r *rows) Row(table, uuid string) any {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.tables[table].rows[uuid]
}

// Set returns the Table.LargeSet of a row, or nil. It is the same one as long as the row exists.
func (r *rows) Set(table, uuid string) Set {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.tables[table].sets[uuid]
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
	if len(t.found) == 0 {
		return nil
	}
	uuids := make([]string, 0, 4) // usually enough, and not on the heap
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

// rowChange is the insertion (before is nil), change or deletion (after is nil) of a row.
type rowChange struct {
	table         *table
	uuid          string
	before, after any
	toggled       []string // elements that the large set has gained or lost
}

// apply makes all changes at once, and then tells the followers.
func (r *rows) apply(changes []rowChange) {
	r.mu.Lock()
	for _, c := range changes {
		c.table.put(c.uuid, c.before, c.after)
		c.table.updateSet(c)
	}
	followers := r.followers
	close(r.changed)
	r.changed = make(chan struct{})
	r.mu.Unlock()
	for _, c := range changes {
		for _, tell := range followers {
			tell(c.table.Name, c.before, c.after)
		}
	}
}

func (t *table) updateSet(c rowChange) {
	if t.LargeSet == "" {
		return
	}
	if c.after == nil {
		delete(t.sets, c.uuid)
		return
	}
	if c.before == nil {
		t.sets[c.uuid] = t.NewSet()
	}
	t.sets[c.uuid].Toggle(c.toggled)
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

// take applies <table-updates2>. Calls must not overlap.
func (r *rows) take(text json.RawMessage) error {
	changes, err := r.decode(newParser(text, r.recent))
	if err != nil {
		return fmt.Errorf("update: %w", err)
	}
	r.apply(changes)
	return nil
}

// decode makes a model of one row before it reads the next, since the first message has all of them.
func (r *rows) decode(p parser) (changes []rowChange, err error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	err = p.object(func(name string) error {
		t := r.tables[name]
		if t == nil {
			return fmt.Errorf("table %s is not monitored", name)
		}
		return p.object(func(uuid string) error {
			change, err := t.decode(p, uuid)
			if err != nil {
				return fmt.Errorf("%s %s: %w", name, uuid, err)
			}
			changes = append(changes, change)
			return nil
		})
	})
	return changes, err
}

// decode reads a <row-update2> (ovsdb-server(7), 4.1.14), and returns what it makes of a row.
func (t *table) decode(p parser, uuid string) (rowChange, error) {
	change := rowChange{table: t, uuid: uuid, before: t.rows[uuid]}
	if err := p.expect('{'); err != nil {
		return change, err
	}
	kind, err := p.string()
	if err != nil {
		return change, err
	}
	switch exists := change.before != nil; {
	case !exists && (kind == "initial" || kind == "insert"):
		err = change.insert(p)
	case exists && kind == "modify":
		err = change.modify(p)
	case exists && kind == "delete":
		err = p.SkipValue()
	default:
		err = fmt.Errorf("unexpected change %q of row %v", kind, change.before)
	}
	if err != nil {
		return change, err
	}
	return change, p.expect('}')
}

// insert reads each column straight into a new model. A session begins with an insertion of every row.
func (c *rowChange) insert(p parser) error {
	t := c.table
	row, err := t.db.Model.NewModel(t.Name)
	if err != nil {
		return err
	}
	fields, err := t.db.Model.NewModelInfo(row)
	if err != nil {
		return err
	}
	if err := fields.SetField("_uuid", c.uuid); err != nil {
		return err
	}
	err = c.readColumns(p, func(column string) error {
		value, err := p.native(fields.Metadata.TableSchema.Column(column))
		if err != nil {
			return err
		}
		return fields.SetField(column, value)
	})
	if err != nil {
		return err
	}
	c.after = t.pack(row)
	return nil
}

func (c *rowChange) modify(p parser) error {
	row := libovsdb.Row{}
	err := c.readColumns(p, func(column string) (err error) {
		row[column], err = p.value()
		return err
	})
	if err != nil {
		return err
	}
	var result updates.ModelUpdates
	if err := result.AddRowUpdate2(c.table.db.Model, c.table.Name, c.uuid, unpack(c.before), libovsdb.RowUpdate2{Modify: &row}); err != nil {
		return err
	}
	changed := result.GetModel(c.table.Name, c.uuid)
	if changed == nil { // only the large set has changed
		c.after = c.before
		return nil
	}
	c.after = c.table.pack(changed)
	return nil
}

// pack returns the form in which the copy has a model.
func (t *table) pack(row any) any {
	if t.Pack == nil {
		return row
	}
	return t.Pack(row)
}

// unpack returns the model for a row of the copy.
func unpack(row any) any {
	if packed, ok := row.(Packed); ok {
		return packed.Unpack()
	}
	return row
}

// readColumns calls read for each column of the model, which has to read the value. It keeps the elements of the large set.
func (c *rowChange) readColumns(p parser, read func(column string) error) error {
	return p.object(func(column string) error {
		if err := c.readColumn(p, column, read); err != nil {
			return fmt.Errorf("column %s: %w", column, err)
		}
		return nil
	})
}

func (c *rowChange) readColumn(p parser, column string, read func(column string) error) error {
	t := c.table
	if !slices.Contains(t.Columns, column) {
		return errors.New("it is not monitored")
	}
	if column != t.LargeSet {
		return read(column)
	}
	elements, err := p.native(t.largeSetSchema())
	if err != nil {
		return err
	}
	c.toggled = elements.([]string)
	return nil
}

func (t *table) largeSetSchema() *libovsdb.ColumnSchema {
	return t.db.Model.Schema.Tables[t.Name].Columns[t.LargeSet]
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"github.com/ovn-org/libovsdb/updates"
)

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

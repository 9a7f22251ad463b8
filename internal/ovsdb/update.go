// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-org/libovsdb/model"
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

func (c *rowChange) insert(p parser) error {
	row, err := c.readColumns(p)
	if err != nil {
		return err
	}
	c.after, err = model.CreateModel(c.table.db.Model, c.table.Name, &row, c.uuid)
	return err
}

func (c *rowChange) modify(p parser) error {
	row, err := c.readColumns(p)
	if err != nil {
		return err
	}
	var result updates.ModelUpdates
	if err := result.AddRowUpdate2(c.table.db.Model, c.table.Name, c.uuid, c.before, libovsdb.RowUpdate2{Modify: &row}); err != nil {
		return err
	}
	c.after = result.GetModel(c.table.Name, c.uuid)
	if c.after == nil { // only the large set has changed
		c.after = c.before
	}
	return nil
}

// readColumns returns the columns for the model. It keeps the elements of the large set.
func (c *rowChange) readColumns(p parser) (libovsdb.Row, error) {
	row := libovsdb.Row{}
	err := p.object(func(column string) error {
		if err := c.readColumn(p, column, row); err != nil {
			return fmt.Errorf("column %s: %w", column, err)
		}
		return nil
	})
	return row, err
}

func (c *rowChange) readColumn(p parser, column string, row libovsdb.Row) error {
	t := c.table
	if !slices.Contains(t.Columns, column) {
		return errors.New("it is not monitored")
	}
	value, err := p.value()
	if err != nil {
		return err
	}
	if column != t.LargeSet {
		row[column] = value
		return nil
	}
	elements, err := libovsdb.OvsToNative(t.largeSetSchema(), value)
	if err != nil {
		return err
	}
	c.toggled = elements.([]string)
	return nil
}

func (t *table) largeSetSchema() *libovsdb.ColumnSchema {
	return t.db.Model.Schema.Tables[t.Name].Columns[t.LargeSet]
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ovn-org/libovsdb/model"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// Table says what to monitor of a table.
type Table struct {
	Name string
	// Row points to the table's model.
	Row model.Model
	// Columns are the columns to monitor. The model's other fields keep their zero values.
	Columns []string
	// Optional are those of Columns that older servers lack.
	Optional []string
	// OptionalTable is set if older servers lack the whole table. It then has no rows: see Serves.
	OptionalTable bool
	// LargeSet is the one of Columns, if any, that is too large for a slice, which would be copied
	// at each change. It is not in the model. Each row has a Set for it, which NewSet makes.
	LargeSet string
	NewSet   func() Set
	// Where selects the rows that meet at least one of these conditions. Without any, all rows are monitored.
	// A HostSession heeds it only for a Selected table, which can have only one condition.
	Where []libovsdb.Condition
	// Keys returns the keys by which Find finds a row. It may be nil.
	Keys func(row any) []string
	// Pack, if it is set, returns a smaller form of a model, for a table with many rows. The copy has that in place of
	// the model. A HostSession doesn't pack, since its models share their maps and slices with the host's.
	Pack func(row any) Packed
	// Selected has a HostSession ask the server for the rows, so the host's client needs neither a model nor a monitor
	// of the table. Without a monitor, what others change is noticed only by Resync.
	Selected bool
}

// Packed is a result of Table.Pack. Unpack returns a model that is equal to the packed one.
type Packed interface{ Unpack() any }

// Set holds a Table.LargeSet. Toggle is called with the elements that were added or removed.
type Set interface{ Toggle(elements []string) }

// Database says what to monitor of a database.
type Database struct {
	Model  model.DatabaseModel
	tables []Table
}

// MustDatabase binds tables to the schema from which their models were generated. It panics if they
// don't fit: both are part of the program.
func MustDatabase(schema libovsdb.DatabaseSchema, tables ...Table) *Database {
	db, err := newDatabase(schema, tables)
	if err != nil {
		panic(fmt.Sprintf("models of database %s: %v", schema.Name, err))
	}
	return db
}

func newDatabase(schema libovsdb.DatabaseSchema, tables []Table) (*Database, error) {
	models := map[string]model.Model{}
	for _, t := range tables {
		models[t.Name] = t.Row
	}
	client, err := model.NewClientDBModel(schema.Name, models)
	if err != nil {
		return nil, err
	}
	bound, errs := model.NewDatabaseModel(schema, client)
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	for _, t := range tables {
		info, err := bound.NewModelInfo(t.Row)
		if err != nil {
			return nil, err
		}
		for _, column := range t.Columns {
			if _, err := info.FieldByColumn(column); err != nil {
				return nil, err
			}
		}
	}
	return &Database{Model: bound, tables: tables}, nil
}

// Where returns the database with another Table.Where for one table.
func (db *Database) Where(table string, where []libovsdb.Condition) *Database {
	tables := slices.Clone(db.tables)
	for i := range tables {
		if tables[i].Name == table {
			tables[i].Where = where
		}
	}
	return &Database{Model: db.Model, tables: tables}
}

func (db *Database) name() string { return db.Model.Schema.Name }

// monitorRequests returns the <monitor-cond-requests> for a database (ovsdb-server(7), 4.1.12), without
// the optional tables and columns that the server lacks.
func (s *Session) monitorRequests(ctx context.Context, db *Database) (map[string]libovsdb.MonitorRequest, error) {
	var served struct {
		Tables map[string]struct{ Columns map[string]json.RawMessage }
	}
	if slices.ContainsFunc(db.tables, func(t Table) bool { return len(t.Optional) > 0 || t.OptionalTable }) {
		decode := func(result json.RawMessage) error { return json.Unmarshal(result, &served) }
		if err := s.call(ctx, "get_schema", []any{db.name()}, decode); err != nil {
			return nil, fmt.Errorf("get the schema of database %s: %w", db.name(), err)
		}
	}
	requests := map[string]libovsdb.MonitorRequest{}
	for _, t := range db.tables {
		if _, ok := served.Tables[t.Name]; !ok && t.OptionalTable {
			s.setLacking(t.Name)
			continue
		}
		lacking := slices.DeleteFunc(slices.Clone(t.Optional), func(column string) bool { return served.Tables[t.Name].Columns[column] != nil })
		s.setLackingColumns(t.Name, lacking)
		columns := slices.DeleteFunc(slices.Clone(t.Columns), func(column string) bool { return slices.Contains(lacking, column) })
		requests[t.Name] = libovsdb.MonitorRequest{Columns: columns, Where: t.Where}
	}
	return requests, nil
}

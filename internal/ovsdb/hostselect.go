// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ovn-org/libovsdb/model"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// This file reads the tables with Table.Selected, which a host's cache may lack.

// rowsByTable has models by table and UUID.
type rowsByTable map[string]map[string]any

func (s *HostSession) isSelected(table string) bool {
	t := s.tables[table]
	return t != nil && t.Selected
}

// probeTable finds out whether the server has an optional table, which must be a selected one. A host's client doesn't
// tell the schema, nor why it refuses an operation. So the table counts as missing if the server answers something else.
func (s *HostSession) probeTable(ctx context.Context, t *table) error {
	if _, err := s.query(ctx, []libovsdb.Operation{t.selectWhere()}); err == nil {
		return nil
	}
	if err := s.host.Reach(ctx); err != nil {
		return err
	}
	if _, err := s.query(ctx, []libovsdb.Operation{t.selectWhere()}); err != nil { // else the client has just reconnected
		s.setLacking(t.Name)
	}
	return nil
}

// selectTables returns all rows of the selected tables.
func (s *HostSession) selectTables(ctx context.Context) (rowsByTable, error) {
	var ops []libovsdb.Operation
	for _, t := range s.tables {
		if t.Selected && !t.lacking {
			ops = append(ops, t.selectWhere())
		}
	}
	return s.query(ctx, ops)
}

// selectRows returns those of the rows that are of selected tables, and exist.
func (s *HostSession) selectRows(ctx context.Context, ids []RowID) (rowsByTable, error) {
	var ops []libovsdb.Operation
	for _, id := range ids {
		if s.isSelected(id.Table) {
			byUUID := libovsdb.NewCondition("_uuid", libovsdb.ConditionEqual, libovsdb.UUID{GoUUID: id.UUID})
			ops = append(ops, s.tables[id.Table].selectWhere(byUUID))
		}
	}
	return s.query(ctx, ops)
}

func (t *table) selectWhere(where ...libovsdb.Condition) libovsdb.Operation {
	return libovsdb.Operation{Op: libovsdb.OperationSelect, Table: t.Name, Where: append(where, t.Where...), Columns: append([]string{"_uuid"}, t.Columns...)}
}

// query returns what select operations find. Without operations it doesn't ask the server.
func (s *HostSession) query(ctx context.Context, ops []libovsdb.Operation) (rowsByTable, error) {
	found := rowsByTable{}
	if len(ops) == 0 {
		return found, nil
	}
	ctx, cancel := context.WithTimeout(ctx, transactTimeout)
	defer cancel()
	text, err := s.host.results(ctx, ops)
	if err != nil {
		return nil, fmt.Errorf("select rows: %v", err) // not a Refusal of the caller's transaction
	}
	var results []libovsdb.OperationResult
	if err := json.Unmarshal(text, &results); err != nil {
		return nil, fmt.Errorf("select rows: %w", err)
	}
	if len(results) != len(ops) {
		return nil, fmt.Errorf("select rows: %d results for %d operations", len(results), len(ops))
	}
	for i, op := range ops {
		if err := found.add(s.tables[op.Table], results[i].Rows); err != nil {
			return nil, fmt.Errorf("select rows of table %s: %w", op.Table, err)
		}
	}
	return found, nil
}

func (r rowsByTable) add(t *table, rows []libovsdb.Row) error {
	if r[t.Name] == nil {
		r[t.Name] = map[string]any{}
	}
	for _, row := range rows {
		uuid, ok := row["_uuid"].(libovsdb.UUID)
		if !ok {
			return fmt.Errorf("_uuid is %v", row["_uuid"])
		}
		m, err := model.CreateModel(t.db.Model, t.Name, &row, uuid.GoUUID)
		if err != nil {
			return err
		}
		r[t.Name][uuid.GoUUID] = m
	}
	return nil
}

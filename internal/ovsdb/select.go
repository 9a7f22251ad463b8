// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"encoding/json"
	"fmt"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// Select asks the server for some columns of the rows that meet all conditions. It is for rare questions about
// what the copy doesn't have.
func (s *Session) Select(ctx context.Context, table string, columns []string, where ...libovsdb.Condition) ([]libovsdb.Row, error) {
	ctx, cancel := context.WithTimeout(ctx, transactTimeout)
	defer cancel()
	op := libovsdb.Operation{Op: libovsdb.OperationSelect, Table: table, Columns: columns, Where: where}
	var rows []libovsdb.Row
	err := s.call(ctx, "transact", []any{s.database, op}, func(text json.RawMessage) (err error) {
		rows, err = selectedRows(text)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("select from table %s: %w", table, err)
	}
	return rows, nil
}

// Select is like Session.Select.
func (s *HostSession) Select(ctx context.Context, table string, columns []string, where ...libovsdb.Condition) ([]libovsdb.Row, error) {
	ctx, cancel := context.WithTimeout(ctx, transactTimeout)
	defer cancel()
	text, err := s.host.results(ctx, []libovsdb.Operation{{Op: libovsdb.OperationSelect, Table: table, Columns: columns, Where: where}})
	if err != nil {
		return nil, fmt.Errorf("select from table %s: %w", table, err)
	}
	return selectedRows(text)
}

// selectedRows returns the rows in the results of a transaction that has one select operation.
func selectedRows(text json.RawMessage) ([]libovsdb.Row, error) {
	if err := checkResults(text); err != nil {
		return nil, err
	}
	var results []libovsdb.OperationResult
	if err := json.Unmarshal(text, &results); err != nil {
		return nil, err
	}
	if len(results) != 1 {
		return nil, fmt.Errorf("%d results for one operation", len(results))
	}
	return results[0].Rows, nil
}

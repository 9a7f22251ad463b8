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
	op := libovsdb.Operation{Op: libovsdb.OperationSelect, Table: table, Columns: columns, Where: where}
	var results []libovsdb.OperationResult
	err := s.call(ctx, "transact", []any{s.database, op}, func(text json.RawMessage) error {
		if err := checkResults(text); err != nil {
			return err
		}
		return json.Unmarshal(text, &results)
	})
	if err != nil {
		return nil, fmt.Errorf("select from table %s: %w", table, err)
	}
	if len(results) != 1 {
		return nil, fmt.Errorf("select from table %s: %d results for one operation", table, len(results))
	}
	return results[0].Rows, nil
}

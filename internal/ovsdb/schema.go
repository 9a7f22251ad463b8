// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// IfExists is the option, in a field's tag, of a column that older schemas lack. With such a server
// the field keeps its zero value.
const IfExists = "ifexists"

// omitMissingColumns removes from requests the columns with IfExists that the server lacks.
func (s *Session) omitMissingColumns(ctx context.Context, tables []Table, requests map[string]libovsdb.MonitorRequest) error {
	if !slices.ContainsFunc(tables, func(t Table) bool { return len(layoutOf(t.Row).ifExists) > 0 }) {
		return nil
	}
	var schema struct {
		Tables map[string]struct{ Columns map[string]json.RawMessage }
	}
	decode := func(result json.RawMessage) error { return json.Unmarshal(result, &schema) }
	if err := s.call(ctx, "get_schema", []any{s.database}, decode); err != nil {
		return fmt.Errorf("get the schema of database %s: %w", s.database, err)
	}
	for _, t := range tables {
		optional := layoutOf(t.Row).ifExists
		request := requests[t.Name]
		request.Columns = slices.DeleteFunc(request.Columns, func(column string) bool {
			return slices.Contains(optional, column) && schema.Tables[t.Name].Columns[column] == nil
		})
		requests[t.Name] = request
	}
	return nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package nbschema has the tables and columns of OVN's northbound database that we use, but that the oldest
// supported version lacks: an ACL's tier (OVN 23.06), the DHCP relay (24.09), and a switch port's peer (25.03).
package nbschema

import (
	_ "embed"
	"encoding/json"
	"maps"

	"github.com/ovn-org/libovsdb/ovsdb"
)

//go:embed later.json
var later []byte

// Extend returns the schema of OVN 23.03 with these tables and columns. It doesn't change its argument.
func Extend(schema ovsdb.DatabaseSchema) ovsdb.DatabaseSchema {
	var added map[string]ovsdb.TableSchema
	if err := json.Unmarshal(later, &added); err != nil {
		panic(err) // it is part of the program
	}
	schema.Tables = maps.Clone(schema.Tables)
	for name, table := range added {
		if old, ok := schema.Tables[name]; ok {
			maps.Copy(table.Columns, old.Columns)
			old.Columns = table.Columns
			table = old
		}
		schema.Tables[name] = table
	}
	return schema
}

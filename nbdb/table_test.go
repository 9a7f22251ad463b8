// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"reflect"
	"testing"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// TestColumns checks that OVN has each column of each table, that its type is that of the row's field, and that there
// is a way to write it.
func TestColumns(t *testing.T) {
	for _, table := range allTables {
		r := table.add(&Rows{}, reflect.New(table.row).Interface())
		if r.uuid == nil || r.owner == nil || r.ids == nil {
			t.Errorf("%s: no _uuid, owner or external_ids", table.name)
		}
		seen := map[any]bool{}
		for _, c := range r.columns {
			if seen[c.field] {
				t.Errorf("%s: column %s has the field of another", table.name, c.name)
			}
			seen[c.field] = true
			if c.name == uuidColumn {
				continue
			}
			schema := fakeSchema().Tables[table.name].Columns[c.name]
			if schema == nil && c.option == ovsdb.IfExists {
				continue
			}
			if schema == nil {
				t.Errorf("%s: OVN has no column %s", table.name, c.name)
				continue
			}
			got, want := reflect.TypeOf(c.field).Elem(), libovsdb.NativeType(schema)
			if got == reflect.TypeFor[*Members]() {
				got = reflect.TypeFor[[]string]()
			}
			optional := want.Kind() == reflect.Pointer
			if got != want && (!optional || got != want.Elem()) {
				t.Errorf("%s: column %s has type %v, the field %v", table.name, c.name, want, got)
			}
			if said := c.option == optionOptional || c.option == optionUUID; said != optional && c.option != optionReadOnly {
				t.Errorf("%s: column %s is optional: %v, the row says %v", table.name, c.name, optional, said)
			}
		}
		r.differ(&r) // panics if a column has a type that can't be written
	}
}

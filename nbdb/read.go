// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"reflect"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// Rows returns the rows of a group and, as Diff needs them, all rows with the names of wanted rows
// or of their parents. It returns the same Members in each call, and brings them up to date.
func (s *Session) Rows(key string, want Rows) Rows {
	s.mirrors.Lock()
	defer s.mirrors.Unlock()
	names := map[string][]string{} // handles by table
	for _, row := range want.records() {
		names[row.table] = append(names[row.table], named(row.name))
		for _, in := range row.on.in {
			names[in.table] = append(names[in.table], named(*row.on.parent))
		}
	}
	var have Rows
	for _, t := range allTables {
		for _, found := range s.session.Find(t.name, append(names[t.name], ownedBy(key))...) {
			row := t.add(&have, found)
			row.read(s.portName)
		}
	}
	return have
}

func (s *Session) portName(uuid string) (string, bool) {
	row, ok := s.session.Row(portTable, uuid).(*Port)
	if !ok {
		return "", false
	}
	return row.Name, true
}

func (s *Session) portUUID(name string) (string, bool) {
	for _, row := range s.session.Find(portTable, named(name)) {
		return row.(*Port).UUID, true
	}
	return "", false
}

// tables returns the tables in which groups have rows. They don't have the column with a switch's
// ports, so a port that comes or goes changes only one small row.
func tables() []ovsdb.Table {
	var tables []ovsdb.Table
	for _, t := range allTables {
		tables = append(tables, ovsdb.Table{Name: t.name, Row: reflect.New(t.row).Interface(), Keys: t.handles})
	}
	return tables
}

// handles returns the keys by which a session's row is found: one for its group, and one for its name.
func (t *table) handles(row any) []string {
	var out []string
	ids := reflect.ValueOf(row).Elem().Field(t.idsField).Interface().(map[string]string)
	if key := lookupKey(ids); key != "" {
		out = append(out, ownedBy(key))
	}
	if name := t.nameOf(reflect.ValueOf(row).Elem()); name != "" {
		out = append(out, named(name))
	}
	return out
}

func ownedBy(key string) string { return "owner " + key }
func named(name string) string  { return "name " + name }

// owner returns the key of the group of a session's row, "" for nil.
func owner(row any) string {
	if row == nil {
		return ""
	}
	ids := reflect.ValueOf(row).Elem().FieldByName("ExternalIDs")
	if !ids.IsValid() {
		return "" // the row is the server's own, and says which member of a cluster leads
	}
	return ids.Interface().(map[string]string)[OwnerKey]
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
)

// row is a row of an OVSDB table, in the form of the operation that inserts it (RFC 7047, 5.2.1).
type row struct {
	Op      string         `json:"op"`
	Table   string         `json:"table"`
	UUID    string         `json:"uuid"`
	Columns map[string]any `json:"row"`
}

type database struct{ endpoint, name string }

func (s testSite) northbound() database {
	return database{s.Lab.Nodes[s.node].Zone.NB, "OVN_Northbound"}
}
func (s testSite) vswitch() database { return database{s.Lab.Nodes[s.node].OVSDB, "Open_vSwitch"} }

// transact runs operations, and returns the rows that each has selected.
func (s testSite) transact(db database, operations ...any) [][]map[string]any {
	s.t.Helper()
	request, err := json.Marshal(append([]any{db.name}, operations...))
	must(s.t, err)
	var results []struct {
		Rows           []map[string]any
		Error, Details string
	}
	must(s.t, json.Unmarshal(output(s.t, exec.Command("ovsdb-client", "transact", db.endpoint, string(request))), &results))
	var selected [][]map[string]any
	for _, result := range results {
		if result.Error != "" {
			s.t.Fatalf("%s: %s: %s", db.name, result.Error, result.Details)
		}
		selected = append(selected, result.Rows)
	}
	return selected
}

// rows returns the rows of tables, without their empty columns.
func (s testSite) rows(db database, tables ...string) []row {
	s.t.Helper()
	var selects []any
	for _, table := range tables {
		selects = append(selects, map[string]any{"op": "select", "table": table, "where": []any{}})
	}
	var rows []row
	for i, selected := range s.transact(db, selects...) {
		for _, columns := range selected {
			uuid := columns["_uuid"].([]any)[1].(string)
			maps.DeleteFunc(columns, func(name string, value any) bool {
				return strings.HasPrefix(name, "_") || len(elements(value)) == 0
			})
			rows = append(rows, row{Op: "insert", Table: tables[i], UUID: uuid, Columns: columns})
		}
	}
	return rows
}

// northboundRows returns what the controller has written.
func (s testSite) northboundRows() []row {
	s.t.Helper()
	tables := []string{
		"Logical_Switch", "Logical_Switch_Port", "Logical_Router", "Logical_Router_Port", "Logical_Router_Policy",
		"Logical_Router_Static_Route", "Gateway_Chassis", "Port_Group", "ACL", "Address_Set", "QoS", "DHCP_Options", "Meter", "Meter_Band", "Copp",
	}
	if s.Lab.Overlay != nil {
		tables = append(tables, "DHCP_Relay") // older versions of OVN don't have this table
	}
	rows := s.rows(s.northbound(), tables...)
	for _, r := range rows {
		// ovn-northd writes these columns.
		delete(r.Columns, "up")
		delete(r.Columns, "status")
	}
	return rows
}

// vswitchRows returns what the node daemon has written.
func (s testSite) vswitchRows() []row {
	s.t.Helper()
	written := []string{"name", "type", "interfaces", "qos", "external_ids", "other_config", "ingress_policing_rate", "ingress_policing_burst"}
	var rows []row
	for _, r := range s.rows(s.vswitch(), "Port", "Interface", "QoS") {
		if name, named := r.Columns["name"].(string); named && name != representor && !strings.HasPrefix(name, sandboxPrefix) {
			continue
		}
		maps.DeleteFunc(r.Columns, func(name string, _ any) bool { return !slices.Contains(written, name) })
		if ids, ok := r.Columns["external_ids"].([]any); ok {
			ids[1] = slices.DeleteFunc(ids[1].([]any), func(pair any) bool {
				return strings.HasPrefix(pair.([]any)[0].(string), "ovn-installed") // ovn-controller's
			})
		}
		rows = append(rows, r)
	}
	return rows
}

// elements returns the members of a set, the pairs of a map, or a single value.
func elements(value any) []any {
	if tagged, ok := value.([]any); ok && tagged[0] != "uuid" {
		return tagged[1].([]any)
	}
	return []any{value}
}

// rowFacts returns a line for each element of each column, and for each field of a stored lease. All times are alike,
// since renewals move them.
func rowFacts(rows []row) []string {
	var facts []string
	for _, r := range rows {
		for name, value := range r.Columns {
			for _, element := range elements(value) {
				if lease := storedLeaseIn(element); lease != nil {
					facts = append(facts, jsonFacts(r.Table+" "+r.UUID+" lease ", lease)...)
					continue
				}
				fact := fmt.Sprintf("%s %s %s: %v", r.Table, r.UUID, name, element)
				facts = append(facts, timestamp.ReplaceAllString(fact, "a time"))
			}
		}
	}
	return facts
}

// storedLeaseIn returns the decoded value if an element is the external ID with a stored lease, and otherwise nil.
func storedLeaseIn(element any) any {
	pair, ok := element.([]any)
	if !ok || len(pair) != 2 || pair[0] != "ovn-dhcp-ipam/lease" {
		return nil
	}
	return decodeAnnotation(fmt.Sprint(pair[1]))
}

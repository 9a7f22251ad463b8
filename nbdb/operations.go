// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// operation is one operation of a transaction and what it is for.
type operation struct {
	libovsdb.Operation
	what string
	// lost is the error if this operation is a wait that fails. If it is nil, the error is an ErrRefused.
	lost error
}

// operations returns the transaction that makes the changes. missing has the names of ports that groups
// should have but that don't exist, with the keys of these groups. portUUID finds a port in the database.
func operations(changes []Change, portUUID func(name string) (string, bool)) (ops []operation, missing map[string][]string) {
	t := transaction{rows: map[string]*write{}}
	ports := map[string]string{}
	for _, c := range changes {
		for _, e := range c.edits {
			if e.want != nil && e.want.table.name == portTable {
				ports[e.want.name] = *e.want.uuid
			}
		}
	}
	find := func(name string) (string, bool) {
		if uuid, ok := ports[name]; ok {
			return uuid, true
		}
		return portUUID(name)
	}
	missing = map[string][]string{}
	for _, c := range changes {
		for _, e := range c.edits {
			if e.want == nil && e.have.table.name == switchTable {
				t.checks = append(t.checks, waitEmpty(e.have, c.edits)...)
			}
			for _, name := range t.write(e, find) {
				missing[name] = append(missing[name], c.Key)
			}
		}
		for _, e := range c.edits {
			t.place(e)
		}
	}
	return t.operations(), missing
}

// waitEmpty refuses the transaction if the switch has ports that this change doesn't delete. The
// server would remove them with the switch, whoever owns them. It first takes the deleted ports off the switch, since
// some of them can be on another switch of the group.
func waitEmpty(s *record, edits []edit) []operation {
	var leaving []string
	for _, e := range edits {
		if e.want == nil && e.have.table.name == portTable {
			leaving = append(leaving, *e.have.uuid)
		}
	}
	detach := libovsdb.Operation{
		Op: libovsdb.OperationMutate, Table: s.table.name, Where: byUUID(*s.uuid),
		Mutations: []libovsdb.Mutation{*libovsdb.NewMutation("ports", libovsdb.MutateOperationDelete, uuidSet(leaving...))},
	}
	return []operation{
		{what: "detach the ports of switch " + s.name, Operation: detach},
		wait("make sure that switch "+s.name+" has no other ports", s.table.name, byUUID(*s.uuid), "ports", uuidSet()),
	}
}

// wait refuses the transaction unless where finds exactly one row, and that has the value in this column.
func wait(what, table string, where []libovsdb.Condition, column string, value any) operation {
	return operation{what: what, Operation: libovsdb.Operation{
		Op: libovsdb.OperationWait, Table: table, Timeout: new(int), Where: where, Columns: []string{column},
		Until: string(libovsdb.WaitConditionEqual), Rows: []libovsdb.Row{{column: value}},
	}}
}

func byUUID(uuid string) []libovsdb.Condition {
	return []libovsdb.Condition{libovsdb.NewCondition("_uuid", libovsdb.ConditionEqual, uuidAtom(uuid))}
}

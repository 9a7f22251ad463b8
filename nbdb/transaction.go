// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"maps"
	"slices"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// transaction collects what has to be done, so that one operation writes each row, however many
// changes touch it. There is a second one only if some columns are replaced and others are mutated.
// Rows are addressed by UUID.
type transaction struct {
	checks, detached, removals []operation
	// leavingPorts are the ports that the server removes when they are detached.
	leavingPorts []*record

	rows  map[string]*write // by UUID
	order []*write
}

type write struct {
	table, uuid, name string
	insert            bool
	values            libovsdb.Row
	mutations         []libovsdb.Mutation
	sets              map[string][]any // elements to insert, by column
}

func (t *transaction) row(r *record) *write {
	w := t.rows[*r.uuid]
	if w == nil {
		w = &write{table: r.table.name, uuid: *r.uuid, name: r.name, sets: map[string][]any{}}
		t.rows[*r.uuid] = w
		t.order = append(t.order, w)
	}
	return w
}

// write adds an edit, and returns the names of ports to add that don't exist. A port to remove that
// doesn't exist needs no operation: the server has removed it from its groups.
func (t *transaction) write(e edit, port func(name string) (uuid string, ok bool)) (missing []string) {
	if e.want == nil {
		t.remove(e.have)
		return nil
	}
	w := t.row(e.want)
	w.insert, w.values, w.mutations = e.have == nil, e.values, slices.Clone(e.mutations)
	spec := e.want.table
	if removed, _ := spec.memberAtoms(e.removed, port); len(removed) > 0 {
		w.mutations = append(w.mutations, *libovsdb.NewMutation(spec.members, libovsdb.MutateOperationDelete, set(removed...)))
	}
	added, missing := spec.memberAtoms(e.added, port)
	if len(added) > 0 {
		w.sets[spec.members] = append(w.sets[spec.members], added...)
	}
	return missing
}

// memberAtoms returns members as they are in the database, and the names of ports that don't exist.
func (t *table) memberAtoms(elements []string, port func(name string) (uuid string, ok bool)) (found []any, missing []string) {
	for _, e := range elements {
		if !t.membersArePorts {
			found = append(found, e)
		} else if uuid, ok := port(e); ok {
			found = append(found, uuidAtom(uuid))
		} else {
			missing = append(missing, e)
		}
	}
	return found, missing
}

// remove deletes a row. If nothing but references keeps the row, the server does that itself. But it
// first refuses to delete what that row refers to.
func (t *transaction) remove(r *record) {
	if r.table.name == portTable {
		t.leavingPorts = append(t.leavingPorts, r)
	}
	if r.table.parents == nil || r.table.refersToRoot {
		t.removals = append(t.removals, deletion(r))
	}
}

func deletion(r *record) operation {
	return operation{
		what:      "delete " + r.table.name + " " + r.name,
		Operation: libovsdb.Operation{Op: libovsdb.OperationDelete, Table: r.table.name, Where: byUUID(*r.uuid)},
	}
}

// portDeletions returns the operations that must precede the change of a port group.
//
// ovsdb-server checks weak references table by table, in the order in which a transaction first changes the tables. If it
// comes to a changed group before it comes to the deletion of a member, the group keeps the reference. A port that returns has
// the same UUID, and the server crashes when that port leaves the group.
func (t *transaction) portDeletions() (ops []operation) {
	if !slices.ContainsFunc(t.order, func(w *write) bool { return w.table == nb.PortGroupTable }) {
		return nil
	}
	for _, port := range t.leavingPorts {
		if t.rows[*port.uuid] == nil { // otherwise another group of rows takes the port over
			ops = append(ops, deletion(port))
		}
	}
	return ops
}

func (t *transaction) place(e edit) {
	if e.detached {
		for _, in := range e.have.table.parents {
			t.detached = append(t.detached, operation{
				what: "detach " + noun(e.have.table.name) + " " + e.have.name,
				Operation: libovsdb.Operation{
					Op:        libovsdb.OperationMutate,
					Table:     in.table,
					Where:     []libovsdb.Condition{libovsdb.NewCondition(in.column, libovsdb.ConditionIncludes, uuidSet(*e.have.uuid))},
					Mutations: []libovsdb.Mutation{*libovsdb.NewMutation(in.column, libovsdb.MutateOperationDelete, uuidSet(*e.have.uuid))},
				},
			})
		}
	}
	switch {
	case e.parent == nil:
	case e.adopted:
		t.checks = append(t.checks, wait(
			"make sure that existing "+noun(e.want.table.name)+" "+e.want.name+" is on "+noun(e.parent.table.name)+" "+e.parent.name,
			e.parent.table.name, append(byUUID(*e.parent.uuid), libovsdb.NewCondition(e.column, libovsdb.ConditionIncludes, uuidSet(*e.want.uuid))),
			"name", e.parent.name,
		))
	default:
		w := t.row(e.parent)
		w.sets[e.column] = append(w.sets[e.column], uuidAtom(*e.want.uuid))
	}
}

// operations returns the checks first, since they are about the state before. A row can refer to
// one that is inserted later.
func (t *transaction) operations() []operation {
	ops := slices.Concat(t.checks, t.portDeletions(), t.detached)
	for _, w := range t.order {
		ops = append(ops, w.operations()...)
	}
	return append(ops, t.removals...)
}

func (w *write) operations() []operation {
	op := libovsdb.Operation{Table: w.table}
	if w.insert {
		op.Op, op.UUID, op.Row = libovsdb.OperationInsert, w.uuid, libovsdb.Row{}
		maps.Copy(op.Row, w.values)
		for column, elements := range w.sets {
			op.Row[column] = set(elements...)
		}
		return []operation{{Operation: op, what: "insert " + w.table + " " + w.name}}
	}
	var ops []operation
	op.Where = byUUID(w.uuid)
	what := "update " + w.table + " " + w.name
	if len(w.values) > 0 {
		update := op
		update.Op, update.Row = libovsdb.OperationUpdate, w.values
		ops = append(ops, operation{Operation: update, what: what})
	}
	mutations := w.mutations
	for _, column := range slices.Sorted(maps.Keys(w.sets)) {
		mutations = append(mutations, *libovsdb.NewMutation(column, libovsdb.MutateOperationInsert, set(w.sets[column]...)))
	}
	if len(mutations) > 0 {
		op.Op, op.Mutations = libovsdb.OperationMutate, mutations
		ops = append(ops, operation{Operation: op, what: what})
	}
	return ops
}

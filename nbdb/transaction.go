// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"maps"
	"slices"

	"github.com/ovn-org/libovsdb/mapper"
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

// These functions have libovsdb put values into the notation of RFC 7047, 5.1.

// must is for libovsdb's errors about a Go type or a column's name. These don't depend on the values,
// and northbound has checked both.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// modelColumns has the fields of a model by the names of their columns.
type modelColumns struct{ info *mapper.Info }

func columnsOf(m rowModel) modelColumns {
	return modelColumns{must(northbound().Model.NewModelInfo(m))}
}

func (c modelColumns) value(column string) any { return must(c.info.FieldByColumn(column)) }

func (c modelColumns) encode(column string) any {
	return must(libovsdb.NativeToOvs(c.info.Metadata.TableSchema.Column(column), c.value(column)))
}

// encodeRow returns the columns of a model that don't have their default value.
func encodeRow(m rowModel) libovsdb.Row {
	return must(northbound().Model.Mapper.NewRow(columnsOf(m).info))
}

func uuidAtom(uuid string) libovsdb.UUID { return libovsdb.UUID{GoUUID: uuid} }

func set[T any](elements ...T) libovsdb.OvsSet { return must(libovsdb.NewOvsSet(elements)) }

func uuidSet(uuids ...string) libovsdb.OvsSet {
	atoms := make([]any, len(uuids))
	for i, uuid := range uuids {
		atoms[i] = uuidAtom(uuid)
	}
	return libovsdb.OvsSet{GoSet: atoms}
}

func ovsMap(pairs map[string]string) libovsdb.OvsMap { return must(libovsdb.NewOvsMap(pairs)) }

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// fakeTables has the rows of a Fake, by table and UUID. A row is never changed, but replaced.
type fakeTables map[string]map[string]fakeRow

// fakeRow has the values of a row, by column.
type fakeRow map[string]fakeValue

// transact returns the tables as they are after a transaction.
func (f fakeTables) transact(ops []libovsdb.Operation) (fakeTables, error) {
	after := fakeTables{}
	for table := range schema().Tables {
		after[table] = maps.Clone(f[table])
		if after[table] == nil {
			after[table] = map[string]fakeRow{}
		}
	}
	for i, op := range ops {
		if err := after.do(op); err != nil {
			return nil, &ovsdb.Refusal{Operation: i, Reason: "constraint violation", Details: err.Error()}
		}
	}
	after.collect()
	if err := cmp.Or(after.checkReferences(), after.checkIndexes()); err != nil {
		return nil, &ovsdb.Refusal{Operation: len(ops), Reason: "constraint violation", Details: err.Error()}
	}
	return after, nil
}

// tell tells the session what has changed, in the form that a server uses: <table-updates2>
// (ovsdb-server(7), 4.1.14).
func (s *fakeServer) tell(before, after fakeTables) {
	updates := map[string]map[string]any{}
	for _, t := range allTables {
		rows := map[string]any{}
		for uuid, row := range after[t.name] {
			if old := before[t.name][uuid]; old == nil {
				rows[uuid] = map[string]any{"insert": t.changes(fakeRow{}, row)}
			} else if changes := t.changes(old, row); len(changes) > 0 {
				rows[uuid] = map[string]any{"modify": changes}
			}
		}
		for uuid := range before[t.name] {
			if after[t.name][uuid] == nil {
				rows[uuid] = map[string]any{"delete": nil}
			}
		}
		updates[t.name] = rows
	}
	text, err := json.Marshal(updates)
	if err == nil {
		err = s.Take(text)
	}
	if err != nil {
		panic(err) // can't happen: the values were checked
	}
}

// changes returns the columns of a row that have changed. Of a column with at most one value, it
// returns the new value, of others the elements or pairs that differ.
func (t *table) changes(old, row fakeRow) map[string]any {
	changes := map[string]any{}
	for _, column := range t.columns {
		was, now := old[column], row[column]
		if maps.Equal(was, now) {
			continue
		}
		if of := schema().Tables[t.name].Columns[column].TypeObj; of.Max() != 1 || of.Value != nil {
			now = now.differ(was)
		}
		changes[column] = now.notation()
	}
	return changes
}

// do executes one operation (RFC 7047, 5.2).
func (f fakeTables) do(op libovsdb.Operation) error {
	if op.Op == libovsdb.OperationInsert {
		if f[op.Table][op.UUID] != nil {
			return errors.New("a row with this UUID already exists")
		}
		return f.write(op, op.UUID, fakeDefaults(op.Table))
	}
	found := f.find(op.Table, op.Where)
	if op.Op == libovsdb.OperationWait {
		return f.wait(op, found)
	}
	for _, uuid := range found {
		if op.Op == libovsdb.OperationDelete {
			delete(f[op.Table], uuid)
		} else if err := f.write(op, uuid, maps.Clone(f[op.Table][uuid])); err != nil {
			return err
		}
	}
	return nil
}

// write replaces a row with these columns, changed as the operation says.
func (f fakeTables) write(op libovsdb.Operation, uuid string, columns fakeRow) error {
	for column, value := range op.Row {
		columns[column] = parseFake(value)
	}
	for _, m := range op.Mutations {
		columns[m.Column] = columns[m.Column].mutated(m.Mutator, parseFake(m.Value))
	}
	for column, value := range columns {
		of := schema().Tables[op.Table].Columns[column]
		if of == nil {
			return fmt.Errorf("table %s has no column %s", op.Table, column)
		}
		if err := value.check(of.TypeObj); err != nil {
			return fmt.Errorf("column %s: %w", column, err)
		}
	}
	f[op.Table][uuid] = columns
	return nil
}

// fakeDefaults returns the columns of a row in which nothing was set.
func fakeDefaults(table string) fakeRow {
	zero := map[string]any{"string": "", "integer": 0, "boolean": false, "uuid": fakeUUID("00000000-0000-0000-0000-000000000000")}
	columns := fakeRow{}
	for name, schema := range schema().Tables[table].Columns {
		if schema.TypeObj.Min() > 0 {
			columns[name] = fakeValue{zero[schema.TypeObj.Key.Type]: nil}
		}
	}
	return columns
}

// find returns the UUIDs of the rows that meet all conditions.
func (f fakeTables) find(table string, where []libovsdb.Condition) []string {
	found := slices.Collect(maps.Keys(f[table]))
	for _, c := range where {
		want := parseFake(c.Value)
		found = slices.DeleteFunc(found, func(uuid string) bool {
			have := f[table][uuid][c.Column]
			if c.Column == "_uuid" {
				have = fakeValue{fakeUUID(uuid): nil}
			}
			return !have.includes(want) || c.Function == libovsdb.ConditionEqual && len(have) != len(want)
		})
	}
	return found
}

// wait returns an error unless the found rows are those that the operation has.
func (f fakeTables) wait(op libovsdb.Operation, found []string) error {
	same := len(found) == len(op.Rows)
	for i := 0; same && i < len(found); i++ {
		for _, column := range op.Columns {
			have, want := f[op.Table][found[i]][column], parseFake(op.Rows[i][column])
			same = same && maps.Equal(have, want)
		}
	}
	if !same {
		return errors.New("the rows differ")
	}
	return nil
}

// references calls visit with each reference to another row.
func (f fakeTables) references(visit func(table, uuid, column string, weak bool, to string, toUUID fakeUUID)) {
	for table, rows := range f {
		for column, schema := range schema().Tables[table].Columns {
			to, err := schema.TypeObj.Key.RefTable()
			if err != nil || to == "" {
				continue
			}
			kind, _ := schema.TypeObj.Key.RefType()
			for uuid, row := range rows {
				for element := range row[column] {
					visit(table, uuid, column, kind == libovsdb.Weak, to, element.(fakeUUID))
				}
			}
		}
	}
}

// collect removes rows that nothing refers to, from the tables whose rows need a reference.
func (f fakeTables) collect() {
	for gone := true; gone; {
		gone = false
		referred := map[fakeUUID]bool{}
		f.references(func(_, _, _ string, weak bool, _ string, to fakeUUID) { referred[to] = referred[to] || !weak })
		for table, rows := range f {
			for uuid := range rows {
				if !schema().Tables[table].IsRoot && !referred[fakeUUID(uuid)] {
					delete(rows, uuid)
					gone = true
				}
			}
		}
	}
}

// checkReferences removes weak references to rows that are gone. For a strong one, it returns an error.
func (f fakeTables) checkReferences() (err error) {
	f.references(func(table, uuid, column string, weak bool, to string, toUUID fakeUUID) {
		if f[to][string(toUUID)] != nil {
			return
		}
		if !weak {
			err = fmt.Errorf("referential integrity violation: %s of a row of %s refers to a row of %s that does not exist", column, table, to)
			return
		}
		columns := maps.Clone(f[table][uuid])
		columns[column] = columns[column].mutated(libovsdb.MutateOperationDelete, fakeValue{toUUID: nil})
		f[table][uuid] = columns
	})
	return err
}

// checkIndexes returns an error if two rows have the same values in columns that must be unique.
func (f fakeTables) checkIndexes() error {
	for table, schema := range schema().Tables {
		for _, index := range schema.Indexes {
			seen := map[string]bool{}
			for _, row := range f[table] {
				key := ""
				for _, column := range index {
					key += fmt.Sprintf("%q ", fmt.Sprint(row[column]))
				}
				if seen[key] {
					return fmt.Errorf("two rows of %s have the same %v: %s", table, index, key)
				}
				seen[key] = true
			}
		}
	}
	return nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// Fake is a northbound database in memory, together with a Session, for tests of code that uses a
// Session. It handles a transaction as ovsdb-server does with OVN's schema: values have types and
// limits, names are unique, a port or an ACL goes when no row refers to it, and a port that goes
// leaves its port groups. What ovsdb-server would refuse is an ErrRefused and changes nothing.
//
// No ovn-northd runs behind it: see SetUp. It has no fence, and doesn't write to switches when ACLs
// change, as Session does.
//
// The zero value is an empty database. A Fake is safe for concurrent use, like a Session.
type Fake struct {
	begin   sync.Once
	server  fakeServer
	session Session
	writing sync.Mutex // held while a transaction is prepared and made
}

func (f *Fake) open() *Session {
	f.begin.Do(func() {
		f.server.Copy = ovsdb.NewCopy(northbound())
		f.session.session = &f.server
	})
	return &f.session
}

// Keys is like Session.Keys.
func (f *Fake) Keys() []string { return f.open().Keys() }

// Rows is like Session.Rows.
func (f *Fake) Rows(key string, want Rows) Rows { return f.open().Rows(key, want) }

// Watch is like Session.Watch. The call that changes a row returns only after changed has. changed
// must not change any row.
func (f *Fake) Watch(changed func(key string)) { f.open().Watch(changed) }

// Apply makes the changes in one transaction, like Session.Apply.
func (f *Fake) Apply(ctx context.Context, changes ...Change) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.open().transact(ctx, f.open().operations(changes))
}

// All returns all rows. Unlike those of Rows, ports name their switches, and Members are new in each call.
func (f *Fake) All() Rows {
	state := f.server.state()
	now := &fakeServer{Copy: ovsdb.NewCopy(northbound())}
	now.tell(fakeTables{}, state)
	s := &Session{session: now}
	var rows Rows
	for _, t := range allTables {
		for _, uuid := range slices.Sorted(maps.Keys(state[t.name])) {
			s.read(&rows, t, now.Row(t.name, uuid))
		}
	}
	for _, r := range rows.records() {
		for _, in := range r.table.parents {
			for _, parent := range state[in.table] {
				if _, refers := parent[in.column][fakeUUID(*r.uuid)]; refers {
					*r.parentName = fmt.Sprint(parent["name"].notation())
				}
			}
		}
	}
	return rows
}

// String returns a dump of all rows, like Rows.String.
func (f *Fake) String() string { return f.All().String() }

// Transactions returns how many transactions were made.
func (f *Fake) Transactions() int {
	f.server.mu.Lock()
	defer f.server.mu.Unlock()
	return f.server.transactions
}

// SetUp sets whether a port is up, as ovn-northd does when the port is bound or released.
func (f *Fake) SetUp(port string, up bool) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	uuid, ok := f.open().portUUID(port)
	if !ok {
		return fmt.Errorf("there is no port %s", port)
	}
	w := write{table: portTable, uuid: uuid, name: port, values: libovsdb.Row{"up": set(up)}}
	return f.open().transact(context.Background(), w.operations())
}

// Edit changes rows as somebody else would, with ovn-nbctl for example. change gets all rows, as
// All returns them, and may change and remove some. Edit ignores changes to a row's parent and to
// whether a port is up. change must not change the Fake itself.
func (f *Fake) Edit(change func(rows *Rows)) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	before, after := f.All(), f.All()
	change(&after)
	t := transaction{rows: map[string]*write{}}
	gone := map[string]*record{}
	for _, r := range before.records() {
		gone[*r.uuid] = &r
	}
	for _, r := range after.records() {
		if have := gone[*r.uuid]; have != nil {
			d := have.differ(&r, func(reference, string) bool { return true })
			t.write(edit{have: have, want: &r, difference: d}, f.open().portUUID)
		}
		delete(gone, *r.uuid)
	}
	for _, r := range gone {
		if t.remove(r); r.table.parents != nil {
			t.place(edit{have: r, move: move{detached: true}})
		}
	}
	return f.open().transact(context.Background(), t.operations())
}

// fakeServer is the server of a Fake, and the copy of the rows that a session with it has.
type fakeServer struct {
	ovsdb.Copy

	mu           sync.Mutex
	tables       fakeTables
	transactions int
}

func (s *fakeServer) state() fakeTables {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tables
}

// Select finds no rows. A Session asks only for NB_Global, which ovn-northd would have created.
func (s *fakeServer) Select(context.Context, string, []string, ...libovsdb.Condition) ([]libovsdb.Row, error) {
	return nil, nil
}

// Commit makes a transaction, like ovsdb.Session.Commit.
func (s *fakeServer) Commit(_ context.Context, ops ...libovsdb.Operation) error {
	if len(ops) == 0 {
		return nil
	}
	before := s.state()
	after, err := before.transact(ops)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.tables = after
	s.transactions++
	s.mu.Unlock()
	s.tell(before, after)
	return nil
}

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

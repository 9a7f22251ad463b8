// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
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

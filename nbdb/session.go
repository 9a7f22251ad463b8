// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
)

// Session is one connection to the database, with a copy of the rows. When Apply has returned, Rows has
// what it wrote. A Session is safe for concurrent use, except for the Members in the rows that it returns.
type Session struct {
	session connection
	held    []operation // checks that the fence is held, if there is one

	southbound Southbound // as in Config
	scope      *scope

	mirrors sync.Mutex // guards the Members of the session's rows, have and want
	// have and want belong to the running call of Rows. Local variables would be allocated on the heap for each port.
	have, want Rows

	missing missing

	sweeping sync.RWMutex // keeps the sweeper from deleting a row that Apply is about to fill again
}

// connection is the part of ovsdb.Session and ovsdb.HostSession that a Session uses.
type connection interface {
	Commit(ctx context.Context, ops ...libovsdb.Operation) error
	Follow(changed func(table string, before, after any))
	Find(table string, keys ...string) []any
	Row(table, uuid string) any
	Rows(table string) []any
	Select(ctx context.Context, table string, columns []string, where ...libovsdb.Condition) ([]libovsdb.Row, error)
	Serves(table string) bool
	ServesColumn(table, column string) bool
	Set(table, uuid string) ovsdb.Set
}

// Watch calls changed with the key of the group of each row that is inserted, changed or deleted from now
// on. If a row changes groups, it calls changed with both keys. When a port appears that a port group
// should have but had to do without, it calls changed with that group's key. changed must return quickly.
func (s *Session) Watch(changed func(key string)) {
	s.session.Follow(func(table string, before, after any) {
		for _, row := range []any{before, after} {
			if key := owner(row); isGroup(key) {
				changed(key)
			}
		}
		if table == portTable && before == nil {
			s.missing.portCreated(identify(after).name, changed)
		}
	})
}

// isGroup reports whether an owner is the key of a group. The fence's owner is not.
func isGroup(owner string) bool { return owner != "" && owner != fenceOwner }

// Keys returns the keys of all groups that have rows.
func (s *Session) Keys() []string {
	keys := map[string]struct{}{}
	for _, t := range allTables {
		for _, row := range s.session.Rows(t.name) {
			if key := owner(row); isGroup(key) {
				keys[key] = struct{}{}
			}
		}
	}
	return slices.Collect(maps.Keys(keys))
}

// ErrRefused says that the server has received a transaction, but not made it.
var ErrRefused = errors.New("refused by OVN's northbound database")

// Apply makes the changes in one transaction, all of them or none. The error is an ErrRefused if
// the server has refused the transaction, and ErrSuperseded if that is because somebody else leads.
// After any error but an ErrRefused, the session is of no more use.
//
// If a port group should have a port that doesn't exist, Apply leaves the port out. Watch reports
// the group when the port appears. If nothing else is to be done, Apply makes no transaction.
//
// A deleted switch or port group is gone from the session at once. In the database it remains, empty and
// without owner, until ovn-northd has seen it so. This or a later session then deletes it.
func (s *Session) Apply(ctx context.Context, changes ...Change) error {
	ops := s.operations(changes)
	if len(ops) == 0 {
		return nil
	}
	ops, err := s.retireRows(ctx, ops)
	if err != nil {
		return err
	}
	s.sweeping.RLock()
	defer s.sweeping.RUnlock()
	revived, checks := s.reviveRows(ops)
	if err := s.transact(ctx, slices.Concat(s.held, checks, ops, s.precaution(changes))); err != nil {
		return err
	}
	return s.refresh(ctx, append(writtenRows(changes), rowIDs(revived)...))
}

// operations returns the operations that make the changes. It notes which ports are missing.
func (s *Session) operations(changes []Change) []operation {
	ops, missing := operations(changes, s.portUUID)
	if len(missing) > 0 {
		// Watch doesn't report a port that appeared before this call, so look again after it.
		s.missing.add(missing)
		ops, _ = operations(changes, s.portUUID)
	}
	return ops
}

func (s *Session) transact(ctx context.Context, ops []operation) error {
	if err := s.scope.err(); err != nil {
		return err
	}
	plain := make([]libovsdb.Operation, len(ops))
	for i, op := range ops {
		plain[i] = op.Operation
	}
	err := s.session.Commit(ctx, plain...)
	var refusal *ovsdb.Refusal
	if !errors.As(err, &refusal) {
		if err != nil {
			err = fmt.Errorf("write to OVN's northbound database: %w", err)
		}
		return err
	}
	s.scope.checkRefusal(refusal, ops)
	if err := s.scope.err(); err != nil {
		return err
	}
	what := "transaction"
	if i := refusal.Operation; i < len(ops) {
		what = ops[i].what
		if ops[i].lost != nil && refusal.Reason == "timed out" { // RFC 7047, 5.2.6
			return ops[i].lost
		}
	}
	return fmt.Errorf("%w: %s: %s: %s", ErrRefused, what, refusal.Reason, refusal.Details)
}

// missing has the keys of the port groups that do without a port, by the port's name.
type missing struct {
	mu   sync.Mutex
	keys map[string]map[string]bool
}

func (m *missing) add(keys map[string][]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.keys == nil {
		m.keys = map[string]map[string]bool{}
	}
	for port, of := range keys {
		if m.keys[port] == nil {
			m.keys[port] = map[string]bool{}
		}
		for _, key := range of {
			m.keys[port][key] = true
		}
	}
}

// portCreated forgets a port that exists now, and calls tell with the key of each group that did without it.
func (m *missing) portCreated(port string, tell func(key string)) {
	m.mu.Lock()
	keys := m.keys[port]
	delete(m.keys, port)
	m.mu.Unlock()
	for key := range keys {
		tell(key)
	}
}

// Rows returns the rows of a group and, as Diff needs them, all rows with the names of wanted rows
// or of their parents. It returns the same Members in each call, and brings them up to date.
func (s *Session) Rows(key string, want Rows) Rows {
	s.mirrors.Lock()
	defer s.mirrors.Unlock()
	s.have = Rows{}
	s.want = want
	wanted := s.want.records()
	names := make([]string, 0, 2) // used again for each table
	for _, t := range allTables {
		names = t.appendNames(names[:0], wanted)
		for _, found := range s.find(t.name, key, names...) {
			s.read(&s.have, t, found)
		}
	}
	s.scope.checkSwitches(s.have.Switches)
	return s.have
}

// appendNames appends the names of the wanted rows of this table, and those of the parents that may be in it.
func (t *table) appendNames(names []string, wanted []record) []string {
	for _, row := range wanted {
		if row.table == t {
			names = append(names, row.name)
		}
		if slices.ContainsFunc(row.table.parents, func(in reference) bool { return in.table == t.name }) {
			names = append(names, *row.parentName)
		}
	}
	return names
}

// read appends the row for one of the session's, and brings its Members up to date.
func (s *Session) read(rows *Rows, t *table, stored any) {
	added := t.add(rows, stored)
	if added.members == nil {
		return
	}
	members, ok := s.session.Set(t.name, *added.uuid).(*Members)
	switch {
	case !ok: // the row was deleted just now, which Watch reports
		members = &Members{}
	case t.membersArePorts:
		s.scope.checkUnknownPorts(added.name, members.applyPendingByName(s.portName))
	default:
		members.applyPending()
	}
	*added.members = members
}

// find returns the session's rows of a table that are found by a group's key, or have one of the names. The key may
// be "" for none. It leaves out retired rows.
func (s *Session) find(table, key string, names ...string) []any {
	found := s.session.Find(table, append(names, key)...)
	// Keys and names share one index, and anybody can give a row a name that looks like a key.
	return slices.DeleteFunc(found, func(row any) bool {
		id := identify(row)
		hasKey := key != "" && id.key == key
		return id.key == retiredKey || !hasKey && !slices.Contains(names, id.name)
	})
}

func (s *Session) portName(uuid string) (string, bool) {
	row := s.session.Row(portTable, uuid)
	if row == nil {
		return "", false
	}
	return identify(row).name, true
}

func (s *Session) portUUID(name string) (string, bool) {
	for _, row := range s.find(portTable, "", name) {
		return identify(row).uuid, true
	}
	return "", false
}

// identity has what a session's row is found by.
type identity struct {
	uuid string
	// key is the result of lookupKey. name is the row's id, if no name identifies the table's rows. Both may be "".
	key, name string
}

// namedModel is the model of a table whose rows a name identifies. An ACL's optional name doesn't.
type namedModel interface{ GetName() string }

// identify returns the identity of a session's row.
func identify(row any) identity {
	if packed, ok := row.(packedRow); ok {
		uuid, name, ids := packed.keys()
		key := ids.get(OwnerKey)
		if key == "" {
			key = lookupKey(ids.toMap())
		}
		return identity{uuid: uuid, key: key, name: name}
	}
	m := row.(rowModel)
	id := identity{uuid: m.GetUUID(), key: lookupKey(m.GetExternalIDs()), name: idOf(m.GetExternalIDs())}
	if named, ok := row.(namedModel); ok {
		id.name = named.GetName()
	}
	return id
}

// handles returns the keys under which a session indexes a row: that of its group, and its name.
func handles(row any) []string {
	id := identify(row)
	return slices.DeleteFunc([]string{id.key, id.name}, func(handle string) bool { return handle == "" })
}

// owner returns the key of the group of a session's row. It returns "" for nil, and for the rows that
// the server has about itself.
func owner(row any) string {
	switch row := row.(type) {
	case packedRow:
		_, _, ids := row.keys()
		return ids.get(OwnerKey)
	case rowModel:
		return row.GetExternalIDs()[OwnerKey]
	}
	return ""
}

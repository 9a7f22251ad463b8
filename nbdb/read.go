// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import "slices"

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
	if p, ok := row.(*packedPort); ok {
		key := p.externalIDs.get(OwnerKey)
		if key == "" {
			key = lookupKey(p.externalIDs.toMap())
		}
		return identity{uuid: p.uuid, key: key, name: p.name}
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
	case *packedPort:
		return row.externalIDs.get(OwnerKey)
	case rowModel:
		return row.GetExternalIDs()[OwnerKey]
	}
	return ""
}

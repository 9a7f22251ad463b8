// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"

// Rows returns the rows of a group and, as Diff needs them, all rows with the names of wanted rows
// or of their parents. It returns the same Members in each call, and brings them up to date.
func (s *Session) Rows(key string, want Rows) Rows {
	s.mirrors.Lock()
	defer s.mirrors.Unlock()
	names := map[string][]string{} // handles by table
	for _, row := range want.records() {
		names[row.table.name] = append(names[row.table.name], named(row.name))
		for _, in := range row.table.parents {
			names[in.table] = append(names[in.table], named(*row.parentName))
		}
	}
	var have Rows
	group := []string{ownedBy(key)}
	for _, t := range allTables {
		handles := group
		if len(names[t.name]) > 0 {
			handles = append(names[t.name], group...)
		}
		for _, found := range s.session.Find(t.name, handles...) {
			s.read(&have, t, found.(rowModel))
		}
	}
	s.scope.checkSwitches(have.Switches)
	return have
}

// read appends the row for one of the session's models, and brings its Members up to date.
func (s *Session) read(rows *Rows, t *table, m rowModel) {
	added := t.add(rows, m)
	if added.members == nil {
		return
	}
	members, ok := s.session.Set(t.name, m.GetUUID()).(*Members)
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

func (s *Session) portName(uuid string) (string, bool) {
	row, ok := s.session.Row(portTable, uuid).(*nb.LogicalSwitchPort)
	if !ok {
		return "", false
	}
	return row.Name, true
}

func (s *Session) portUUID(name string) (string, bool) {
	for _, row := range s.session.Find(portTable, named(name)) {
		return row.(*nb.LogicalSwitchPort).UUID, true
	}
	return "", false
}

// namedModel is the model of a table whose rows a name identifies. An ACL's optional name doesn't.
type namedModel interface{ GetName() string }

// handles returns the keys by which a session's row is found: one for its group, and one for its name.
func handles(row any) []string {
	var out []string
	ids := row.(rowModel).GetExternalIDs()
	if key := lookupKey(ids); key != "" {
		out = append(out, ownedBy(key))
	}
	name := idOf(ids)
	if m, ok := row.(namedModel); ok {
		name = m.GetName()
	}
	if name != "" {
		out = append(out, named(name))
	}
	return out
}

func ownedBy(key string) string { return "owner " + key }
func named(name string) string  { return "name " + name }

// owner returns the key of the group of a session's row. It returns "" for nil, and for the rows that
// the server has about itself.
func owner(row any) string {
	m, ok := row.(rowModel)
	if !ok {
		return ""
	}
	return m.GetExternalIDs()[OwnerKey]
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Change takes the rows of one group from their present state to the wanted one.
type Change struct {
	// Key is the group's key.
	Key string

	edits []edit
}

// edit is the change of one row. The row is inserted if have is nil, and deleted if want is nil.
// want has the UUID that the row has or will have.
type edit struct {
	have, want *record
	difference
	move
}

// Empty reports whether there is nothing to do.
func (c Change) Empty() bool { return len(c.edits) == 0 }

// AddsPort reports whether the change inserts a port.
func (c Change) AddsPort() bool {
	return slices.ContainsFunc(c.edits, func(e edit) bool { return e.have == nil && e.want.table.name == portTable })
}

// touches reports whether the change inserts, changes or deletes rows of a table.
func (c Change) touches(table string) bool {
	return slices.ContainsFunc(c.edits, func(e edit) bool { return cmp.Or(e.want, e.have).table.name == table })
}

// String returns a dump for logs and tests: inserted rows after +, deleted ones after -, and the new state
// of changed ones after ~. For the Members of a changed row, it shows only the difference.
func (c Change) String() string {
	var b strings.Builder
	for _, e := range c.edits {
		switch {
		case e.have == nil:
			b.WriteString("+ " + e.want.dump(true))
		case e.want == nil:
			b.WriteString("- " + e.have.dump(false))
		default:
			b.WriteString("~ " + e.want.dump(false))
			for _, element := range e.added {
				fmt.Fprintf(&b, "  + %q\n", element)
			}
			for _, element := range e.removed {
				fmt.Fprintf(&b, "  - %q\n", element)
			}
		}
	}
	return b.String()
}

// ConflictError says that an existing row has the name of a wanted one, but must not be changed: it
// belongs to another group, or to another network.
type ConflictError struct {
	Table, Name string
	// Holder says whom the existing row belongs to.
	Holder string
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("%s %s exists in OVN's northbound database and belongs to %s", e.Table, e.Name, e.Holder)
}

// Diff compares the rows of one group with the wanted ones. have holds the group's rows, and any
// row with the name of a wanted row or of its parent, as a port's switch. Diff adopts a row without
// owner that has a wanted row's name. If the existing row belongs to another group, or to another
// network by NetworkKey, the error is a *ConflictError.
//
// Diff changes nothing, except that Members note which of their elements still differ.
func Diff(key string, have, want Rows) (Change, error) {
	if isUnchangedPort(key, have, want) {
		return Change{Key: key}, nil
	}
	return diffTables(key, have, want)
}

// isUnchangedPort reports whether a group is a single port that needs no change. A start compares all ports, and this
// saves it from building their models.
func isUnchangedPort(key string, have, want Rows) bool {
	if len(want.Ports) != 1 || want.count() != 1 {
		return false
	}
	// The only other row must be the port's switch, which belongs to the network's group.
	if len(have.Ports) != 1 || len(have.Switches) != 1 || have.count() != 2 || have.Switches[0].Owner == key {
		return false
	}
	wanted := want.Ports[0]
	wanted.Owner = key
	return portInStep(&have.Ports[0], &wanted)
}

// diffTables compares the rows of all tables, column by column.
func diffTables(key string, have, want Rows) (Change, error) {
	c := Change{Key: key}
	var parents []*record // rows of ours that others can be on
	for _, t := range allTables {
		if t.rows.len(&have)+t.rows.len(&want) == 0 {
			continue
		}
		t.rows.clone(&want) // diff changes them
		rows := t.records(&have)
		edits, err := t.diff(key, rows, t.records(&want))
		if err != nil {
			return Change{}, err
		}
		c.edits = append(c.edits, edits...)
		for i := range rows {
			if rows[i].table.isParent() && *rows[i].owner != "" {
				parents = append(parents, &rows[i])
			}
		}
	}
	if err := c.arrange(parents); err != nil {
		return Change{}, err
	}
	return c, nil
}

func (t *table) diff(key string, have, want []record) ([]edit, error) {
	slices.SortFunc(have, func(a, b record) int {
		return cmp.Or(strings.Compare(a.name, b.name), strings.Compare(*a.uuid, *b.uuid))
	})
	var edits []edit
	kept := make([]bool, len(have))
	for i := range want {
		w := &want[i]
		if w.name == "" {
			return nil, fmt.Errorf("a row of %s that is wanted for %s has neither name nor id", t.name, key)
		}
		h, err := counterpart(key, have, w)
		if err != nil {
			return nil, err
		}
		if h < 0 || *have[h].owner != key {
			*w.uuid = t.newUUID(w.name)
			// Somebody may have renamed the group's row. It is kept then, since one transaction
			// can't delete and insert the same UUID.
			if renamed := slices.IndexFunc(have, func(h record) bool { return *h.owner == key && t.wasRenamed(h, w, want) }); renamed >= 0 && !kept[renamed] {
				h = renamed
			}
		}
		*w.owner = key
		if h < 0 {
			edits = append(edits, edit{want: w, difference: w.insertion()})
			continue
		}
		kept[h] = true
		*w.uuid = *have[h].uuid
		if d := have[h].differ(w, isManagedKey); !d.empty() {
			edits = append(edits, edit{have: &have[h], want: w, difference: d})
		}
	}
	for i := range have {
		if *have[i].owner == key && !kept[i] {
			edits = append(edits, edit{have: &have[i]})
		}
	}
	return edits, nil
}

// wasRenamed reports whether a row of a group is the wanted row w under another name. A random UUID doesn't show that, so
// then it is any row whose name is not wanted.
func (t *table) wasRenamed(have record, w *record, want []record) bool {
	if !t.randomUUID {
		return *have.uuid == *w.uuid
	}
	return !slices.ContainsFunc(want, func(other record) bool { return other.name == have.name })
}

// counterpart returns the index of the row that is to become the wanted one, or -1. Of the rows with the
// wanted name, it takes the group's own, else one that can be adopted. have must be sorted by name.
func counterpart(key string, have []record, want *record) (int, error) {
	adoptable := -1
	var conflict error
	first, _ := slices.BinarySearchFunc(have, want.name, func(h record, name string) int { return strings.Compare(h.name, name) })
	for i := first; i < len(have) && have[i].name == want.name; i++ {
		owner, network := *have[i].owner, (*have[i].ids)[NetworkKey]
		switch {
		case owner == key:
			return i, nil
		case owner != "":
			conflict = &ConflictError{want.table.name, want.name, OwnerKey + "=" + owner}
		case network != "" && network != (*want.ids)[NetworkKey]:
			conflict = &ConflictError{want.table.name, want.name, fmt.Sprintf("network %q", network)}
		case adoptable < 0:
			adoptable = i
		}
	}
	if conflict != nil {
		return -1, conflict
	}
	return adoptable, nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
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

// conflictError says that an existing row has the name of a wanted one, but must not be changed: it
// belongs to another group, or to another network.
type conflictError struct {
	Table, Name string
	// Holder says whom the existing row belongs to.
	Holder string
}

func (e *conflictError) Error() string {
	return fmt.Sprintf("%s %s exists in OVN's northbound database and belongs to %s", e.Table, e.Name, e.Holder)
}

// Diff compares the rows of one group with the wanted ones. have holds the group's rows, and any
// row with the name of a wanted row or of its parent, as a port's switch. Diff adopts a row without
// owner that has a wanted row's name. If the existing row belongs to another group, or to another
// network by NetworkKey, the error is a *conflictError.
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
			conflict = &conflictError{want.table.name, want.name, OwnerKey + "=" + owner}
		case network != "" && network != (*want.ids)[NetworkKey]:
			conflict = &conflictError{want.table.name, want.name, fmt.Sprintf("network %q", network)}
		case adoptable < 0:
			adoptable = i
		}
	}
	if conflict != nil {
		return -1, conflict
	}
	return adoptable, nil
}

// difference has the values and mutations that take a row from one state to another.
type difference struct {
	values         libovsdb.Row
	mutations      []libovsdb.Mutation
	added, removed []string // members
}

func (d *difference) empty() bool {
	return len(d.values) == 0 && len(d.mutations) == 0 && len(d.added) == 0 && len(d.removed) == 0
}

// insertion returns the values of a new row.
func (r *record) insertion() difference {
	d := difference{values: encodeRow(r.model())}
	for _, column := range r.table.readOnly {
		delete(d.values, column)
	}
	if r.members != nil {
		d.added, _ = (*r.members).differ(nil)
	}
	return d
}

// differ returns what takes the row to the wanted one. Maps of strings are shared with others, so they
// change key by key: removable says which of the keys that want lacks are removed.
func (r *record) differ(want *record, removable func(in reference, key string) bool) difference {
	var d difference
	if r.members != nil {
		d.added, d.removed = (*want.members).differ(*r.members)
	}
	haveModel, wantModel := r.model(), want.model()
	if haveModel.EqualsModel(wantModel) {
		return d
	}
	d.values = libovsdb.Row{}
	haveColumns, wantColumns := columnsOf(haveModel), columnsOf(wantModel)
	for _, column := range r.table.columns {
		old, wanted := haveColumns.value(column), wantColumns.value(column)
		if slices.Contains(r.table.readOnly, column) || sameValue(old, wanted) {
			continue
		}
		pairs, shared := wanted.(map[string]string)
		if !shared {
			d.values[column] = wantColumns.encode(column)
			continue
		}
		changed, stale := diffMap(old.(map[string]string), pairs)
		stale = slices.DeleteFunc(stale, func(key string) bool { return !removable(reference{r.table.name, column}, key) })
		d.mutateMap(column, changed, stale)
	}
	return d
}

// portInStep reports whether an existing port has exactly the wanted value in each column that we write.
func portInStep(a, b *Port) bool {
	sameEnabled := (a.Enabled == nil) == (b.Enabled == nil) && valueOf(a.Enabled) == valueOf(b.Enabled)
	return a.Name == b.Name && a.Owner == b.Owner && a.Type == b.Type && a.Peer == b.Peer &&
		a.Tag == b.Tag && a.TagRequest == b.TagRequest && a.DHCPv4Options == b.DHCPv4Options && sameEnabled &&
		slices.Equal(a.Addresses, b.Addresses) && slices.Equal(a.PortSecurity, b.PortSecurity) &&
		maps.Equal(a.Options, b.Options) && maps.Equal(a.ExternalIDs, b.ExternalIDs)
}

// sameValue reports whether two fields of models are the same value in the database.
func sameValue(a, b any) bool {
	switch a := a.(type) {
	case []string:
		return sameSet(a, b.([]string))
	case map[string]string:
		return maps.Equal(a, b.(map[string]string))
	case map[string]int:
		return maps.Equal(a, b.(map[string]int))
	}
	return reflect.DeepEqual(a, b)
}

func sameSet(a, b []string) bool {
	return slices.Equal(a, b) || slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// diffMap returns the pairs of want that have lacks, and the keys of have that want lacks.
func diffMap(have, want map[string]string) (changed map[string]string, stale []string) {
	changed = map[string]string{}
	for key, value := range want {
		if was, ok := have[key]; !ok || was != value {
			changed[key] = value
		}
	}
	for key := range have {
		if _, ok := want[key]; !ok {
			stale = append(stale, key)
		}
	}
	return changed, stale
}

// mutateMap sets some keys of a map, and removes others. It first deletes both, since an insert doesn't
// change an existing key (RFC 7047, 5.1).
func (d *difference) mutateMap(column string, changed map[string]string, removed []string) {
	if keys := slices.AppendSeq(removed, maps.Keys(changed)); len(keys) > 0 {
		d.mutations = append(d.mutations, *libovsdb.NewMutation(column, libovsdb.MutateOperationDelete, set(keys...)))
	}
	if len(changed) > 0 {
		d.mutations = append(d.mutations, *libovsdb.NewMutation(column, libovsdb.MutateOperationInsert, ovsMap(changed)))
	}
}

// placeKey is the key of external_ids under which a row of ours has the name of the row that refers to it.
const placeKey = "ovn-dhcp-ipam/on"

// reference names a column.
type reference struct{ table, column string }

// noun returns what messages call a row of a table.
func noun(table string) string {
	if table == portTable {
		return "port"
	}
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(table, "Logical_"), "_", " "))
}

// move says how a row gets to its place.
type move struct {
	// parent is the row that has to refer to this one, in column. It is nil if nothing has to change. An
	// adopted row has to be on its parent already. Otherwise we would have to take it from somebody else's row.
	parent  *record
	column  string
	adopted bool
	// detached is set if the row has to be removed from its present parent. The transaction looks
	// for that in all columns that can refer to the row, since others can have moved it.
	detached bool
}

// arrange finds the parent of each row in the edits. That is a row that this change creates or
// adopts, or one of parents.
func (c *Change) arrange(parents []*record) error {
	var there, leaving []*record
	for _, e := range c.edits {
		if e.want != nil && e.want.table.isParent() {
			there = append(there, e.want)
		} else if e.want == nil && e.have.table.isParent() {
			leaving = append(leaving, e.have)
		}
	}
	there = append(there, parents...)
	for i := range c.edits {
		e := &c.edits[i]
		if cmp.Or(e.want, e.have).table.parents == nil {
			continue
		}
		stays := e.have != nil && e.want != nil
		e.adopted = stays && *e.have.owner != c.Key
		moves := stays && !e.adopted && e.have.moves(e.want)
		if e.want == nil || moves {
			parent, _ := e.have.parent(leaving)
			e.detached = parent == nil // if the parent goes, the server removes this row with it
		}
		if stays && !moves && !e.adopted || e.want == nil {
			continue
		}
		if e.parent, e.column = e.want.parent(there); e.parent == nil {
			var nouns []string
			for _, in := range e.want.table.parents {
				nouns = append(nouns, noun(in.table))
			}
			return fmt.Errorf("write %s %s: OVN's northbound database has no %s %s that belongs to ovn-dhcp-ipam",
				noun(e.want.table.name), e.want.name, strings.Join(nouns, " or "), *e.want.parentName)
		}
	}
	return nil
}

// parent returns the row among these that refers to this one, and the column in which it does.
func (r *record) parent(among []*record) (parent *record, column string) {
	for _, in := range r.table.parents {
		for _, p := range among {
			if p.table.name == in.table && p.name == *r.parentName && p.name != "" {
				return p, in.column
			}
		}
	}
	return nil, ""
}

func (r *record) moves(want *record) bool {
	if r.table.storesParent {
		return *r.parentName != *want.parentName
	}
	network := func(r *record) string { return cmp.Or((*r.ids)[NetworkKey], (*r.ids)[ownNetworkKey]) }
	return network(r) != network(want)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"maps"
	"reflect"
	"slices"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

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

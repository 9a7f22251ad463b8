// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// column is a column of a row: its name, and a pointer to its field. The field's type says how the
// column is compared and written:
//
//	string, int, *bool  one value
//	[]string            a small set, written as a whole
//	map[string]int      a map, written as a whole
//	map[string]string   a map in which others have keys, too: see isManagedKey
//	*Members            a set that may be large
//
// An option says what the type can't.
type column struct {
	name, option string
	field        any
}

const (
	optionOptional = "optional" // a value or none, for which the field's zero value stands
	optionUUID     = "uuid"     // the UUID of another row, or none
	optionReadOnly = "readonly" // only OVN writes it
	optionNames    = "names"    // names of ports here, UUIDs in the database
)

// isName reports whether a column is the name that identifies the rows of its table.
func isName(column, option string) bool { return column == "name" && option != optionOptional }

// difference has the values and mutations that take a row from one state to another.
type difference struct {
	values         libovsdb.Row
	mutations      []libovsdb.Mutation
	added, removed []string // members
}

func (d *difference) empty() bool {
	return len(d.values) == 0 && len(d.mutations) == 0 && len(d.added) == 0 && len(d.removed) == 0
}

func (d *difference) compare(have, want column) {
	if want.name == uuidColumn || want.option == optionReadOnly {
		return
	}
	var value any // in the notation of RFC 7047, where that differs
	switch w := want.field.(type) {
	case *[]string:
		if !sameSet(*have.field.(*[]string), *w) {
			value = set(*w...)
		}
	case *map[string]int:
		if !maps.Equal(*have.field.(*map[string]int), *w) {
			value = ovsMap(*w)
		}
	case *map[string]string:
		d.mutateMap(want.name, *have.field.(*map[string]string), *w)
	case **Members:
		d.added, d.removed = (*w).differ(*have.field.(**Members))
	default:
		value = replace(have, want)
	}
	if value != nil {
		if d.values == nil {
			d.values = libovsdb.Row{}
		}
		d.values[want.name] = value
	}
}

// replace returns the wanted value of a column with at most one, or nil if the row has it.
func replace(have, want column) any {
	h, w := reflect.ValueOf(have.field).Elem(), reflect.ValueOf(want.field).Elem()
	switch {
	case reflect.Indirect(h).Equal(reflect.Indirect(w)):
		return nil
	case w.IsZero() && (want.option == optionOptional || want.option == optionUUID):
		return set[any]()
	case want.option == optionUUID:
		return uuidAtom(w.String())
	}
	return reflect.Indirect(w).Interface()
}

// mutateMap sets the keys of want whose value differs. It deletes them first, since an insert doesn't
// change an existing key (RFC 7047, 5.1).
func (d *difference) mutateMap(column string, have, want map[string]string) {
	differ := map[string]string{}
	for k, value := range want {
		if was, ok := have[k]; !ok || was != value {
			differ[k] = value
		}
	}
	if len(differ) > 0 {
		d.mutations = append(d.mutations,
			*libovsdb.NewMutation(column, libovsdb.MutateOperationDelete, set(slices.Sorted(maps.Keys(differ))...)),
			*libovsdb.NewMutation(column, libovsdb.MutateOperationInsert, ovsMap(differ)))
	}
}

// dropKeys adds the removal of the managed keys that are not wanted.
func (d *difference) dropKeys(have, want *record, managed func(reference, string) bool) {
	for i, c := range want.columns {
		if w, ok := c.field.(*map[string]string); ok {
			for k := range *have.columns[i].field.(*map[string]string) {
				if _, wanted := (*w)[k]; !wanted && managed(reference{want.table, c.name}, k) {
					d.mutations = append(d.mutations, *libovsdb.NewMutation(c.name, libovsdb.MutateOperationDelete, set(k)))
				}
			}
		}
	}
}

func sameSet(a, b []string) bool {
	return slices.Equal(a, b) || slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

func (c column) dump(b *strings.Builder) {
	line := func(key string, value any) { fmt.Fprintf(b, "  %s%s = %v\n", c.name, key, value) }
	all := func(elements iter.Seq[string]) {
		for _, e := range slices.Sorted(elements) {
			line("", fmt.Sprintf("%q", e))
		}
	}
	switch f := c.field.(type) {
	case *[]string:
		all(slices.Values(*f))
	case *map[string]int:
		for _, k := range slices.Sorted(maps.Keys(*f)) {
			line(":"+k, (*f)[k])
		}
	case *map[string]string:
		for _, k := range slices.Sorted(maps.Keys(*f)) {
			line(":"+k, fmt.Sprintf("%q", (*f)[k]))
		}
	case **Members:
		all((*f).All())
	default:
		if value := reflect.ValueOf(f).Elem(); !value.IsZero() {
			line("", reflect.Indirect(value))
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/nb"
)

// filledRows returns one row of each table. No field is zero, and no two have the same value.
func filledRows(t *testing.T) Rows {
	t.Helper()
	var rows Rows
	for _, list := range reflect.ValueOf(&rows).Elem().Fields() {
		list.Set(reflect.MakeSlice(list.Type(), 1, 1))
		for field, value := range list.Index(0).Fields() {
			name, number := field.Name, field.Index[0]+1
			samples := []any{name, number, true, new(false), []string{name}, map[string]string{name: "x"}, map[string]int{name: 1}, NewMembers(name)}
			i := slices.IndexFunc(samples, func(sample any) bool { return reflect.TypeOf(sample) == field.Type })
			if i < 0 {
				t.Fatalf("no sample of type %v", field.Type)
			}
			value.Set(reflect.ValueOf(samples[i]))
		}
	}
	return rows
}

// TestColumns checks that each field of each row comes back from its model, and that the conversion
// fills exactly the columns that are monitored.
func TestColumns(t *testing.T) {
	want := filledRows(t)
	var got Rows
	for _, r := range want.records() {
		m := r.model()
		filled := encodeRow(m)
		maps.DeleteFunc(filled, func(_ string, value any) bool { return value == false }) // libovsdb writes each bool
		if err := columnsOf(m).info.SetField("_uuid", *r.uuid); err != nil {
			t.Fatal(err)
		}
		back := r.table.add(&got, m)
		if r.members != nil {
			filled[r.table.members] = nil
			*back.members = *r.members
		}
		if d := cmp.Diff(slices.Sorted(slices.Values(r.table.columns)), slices.Sorted(maps.Keys(filled))); d != "" {
			t.Errorf("columns of %s (-monitored +filled):\n%s", r.table.name, d)
		}
	}
	want.Ports[0].Switch = "" // not stored
	if d := cmp.Diff(want, got, cmp.Comparer(func(a, b *Members) bool { return a == b })); d != "" {
		t.Errorf("rows from their models (-want +got):\n%s", d)
	}
}

// TestPortInStep checks that the quick comparison of ports notices a difference in each field that is written.
func TestPortInStep(t *testing.T) {
	want := filledRows(t).Ports[0]
	for field := range reflect.TypeFor[Port]().Fields() {
		have := want
		reflect.ValueOf(&have).Elem().FieldByIndex(field.Index).SetZero()
		ignored := slices.Contains([]string{"UUID", "Switch", "Up"}, field.Name)
		if got := portInStep(&have, &want); got != ignored {
			t.Errorf("portInStep = %t for a port without %s", got, field.Name)
		}
	}
}

// TestPackedPort checks that packing keeps each monitored column of a port.
func TestPackedPort(t *testing.T) {
	filled := filledRows(t)
	for _, r := range (&Rows{Ports: append(filled.Ports, Port{})}).records() {
		want := r.model().(*nb.PeeredSwitchPort)
		want.UUID = *r.uuid
		if d := cmp.Diff(want, packPort(want).Unpack()); d != "" {
			t.Errorf("unpacked port (-want +got):\n%s", d)
		}
	}
}

// TestPackedRoute checks that packing keeps each monitored column of a static route, and what it is found by.
func TestPackedRoute(t *testing.T) {
	for _, r := range (&Rows{StaticRoutes: append(filledRows(t).StaticRoutes, StaticRoute{})}).records() {
		want := r.model().(*nb.LogicalRouterStaticRoute)
		want.UUID = *r.uuid
		packed := packRoute(want)
		if d := cmp.Diff(want, packed.Unpack()); d != "" {
			t.Errorf("unpacked route (-want +got):\n%s", d)
		}
		if identify(packed) != identify(want) || owner(packed) != owner(want) {
			t.Errorf("the packed route is %+v of %q, want %+v of %q", identify(packed), owner(packed), identify(want), owner(want))
		}
	}
}

// TestNameThatLooksLikeKey checks that a row is not taken for one of the group whose key is its name, or the other way round.
func TestNameThatLooksLikeKey(t *testing.T) {
	var db Fake
	change, err := Diff("set/a", Rows{}, Rows{AddressSets: []AddressSet{{Name: "set/b"}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Apply(t.Context(), change); err != nil {
		t.Fatal(err)
	}
	if got := db.Rows("set/b", Rows{AddressSets: []AddressSet{{Name: "set/a"}}}); !got.Empty() {
		t.Errorf("found rows of another group, with another name:\n%s", got)
	}
	if got := db.Rows("set/a", Rows{}); len(got.AddressSets) != 1 {
		t.Errorf("rows of the group:\n%s", got)
	}
}

// TestEmpty checks that Empty knows of every table.
func TestEmpty(t *testing.T) {
	if !(Rows{}).Empty() {
		t.Error("the zero Rows are not empty")
	}
	for _, table := range allTables {
		var rows Rows
		table.rows.add(&rows, table.rows.empty)
		if rows.Empty() {
			t.Errorf("Rows with a row of %s are empty", table.name)
		}
	}
}

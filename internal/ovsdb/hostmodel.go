// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
)

// A host has models of its own, of another schema version and perhaps of another libovsdb. What they
// share with ours are the tags that name the columns.

var fieldIndexes sync.Map // by a model's type: the index of each column's field

// columnFields returns a function that finds a model's field for a column. Its result is invalid if there is none.
func columnFields(row any) func(column string) reflect.Value {
	value := reflect.ValueOf(row).Elem()
	known, ok := fieldIndexes.Load(value.Type())
	if !ok {
		indexes := map[string]int{}
		for field := range value.Type().Fields() {
			indexes[field.Tag.Get("ovsdb")] = field.Index[0]
		}
		known, _ = fieldIndexes.LoadOrStore(value.Type(), indexes)
	}
	return func(column string) reflect.Value {
		if index, ok := known.(map[string]int)[column]; ok {
			return value.Field(index)
		}
		return reflect.Value{}
	}
}

// hostUUID returns a row's UUID. libovsdb accepts no model without one.
func hostUUID(row any) string { return columnFields(row)("_uuid").String() }

// fromHost returns our model for one of the host's, and its large set. They share maps and slices with it.
func (t *table) fromHost(hostRow any) (row any, largeSet []string, err error) {
	row, err = t.db.Model.NewModel(t.Name)
	if err != nil {
		return nil, nil, err
	}
	theirs, ours := columnFields(hostRow), columnFields(row)
	ours("_uuid").Set(theirs("_uuid"))
	for _, column := range t.Columns {
		from, to := theirs(column), ours(column)
		switch {
		case !from.IsValid() && slices.Contains(t.Optional, column):
		case !from.IsValid() || from.Type() != to.Type():
			return nil, nil, fmt.Errorf("the host's model of table %s, %T, has no field of type %v for column %s", t.Name, hostRow, to.Type(), column)
		case column == t.LargeSet:
			largeSet = from.Interface().([]string)
		default:
			to.Set(from)
		}
	}
	return row, largeSet, nil
}

// symmetricDifference returns the elements that only one of two sets has. It hashes only those that have
// changed their position, which are few: libovsdb fills a gap with the last element, and appends new ones.
func symmetricDifference(a, b []string) []string {
	odd := map[string]bool{}
	for i := range max(len(a), len(b)) {
		if i < len(a) && i < len(b) && a[i] == b[i] {
			continue
		}
		if i < len(a) {
			odd[a[i]] = !odd[a[i]]
		}
		if i < len(b) {
			odd[b[i]] = !odd[b[i]]
		}
	}
	maps.DeleteFunc(odd, func(_ string, isOdd bool) bool { return !isOdd })
	return slices.Collect(maps.Keys(odd))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// dump returns a title and a line for each value, for logs and tests.
func (r *record) dump(withMembers bool) string {
	m := r.model()
	delete(m.GetExternalIDs(), placeKey)
	columns := columnsOf(m)
	values := map[string]any{}
	for _, column := range r.table.columns {
		values[column] = columns.value(column)
	}
	if _, inTitle := m.(namedModel); inTitle {
		delete(values, "name")
	}
	if withMembers && r.members != nil {
		values[r.table.members] = slices.Collect((*r.members).All())
	}
	switch parents := r.table.parents; {
	case len(parents) == 1:
		values["("+noun(parents[0].table)+")"] = *r.parentName
	case len(parents) > 1:
		values["(on)"] = *r.parentName
	}
	var b strings.Builder
	b.WriteString(r.table.name + " " + r.name + "\n")
	for _, column := range slices.Sorted(maps.Keys(values)) {
		dumpColumn(&b, column, values[column])
	}
	return b.String()
}

func dumpColumn(b *strings.Builder, column string, value any) {
	switch v := value.(type) {
	case []string:
		for _, element := range slices.Sorted(slices.Values(v)) {
			fmt.Fprintf(b, "  %s = %q\n", column, element)
		}
	case map[string]int:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			fmt.Fprintf(b, "  %s:%s = %d\n", column, key, v[key])
		}
	case map[string]string:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			fmt.Fprintf(b, "  %s:%s = %q\n", column, key, v[key])
		}
	default:
		if single := reflect.ValueOf(v); !single.IsZero() {
			fmt.Fprintf(b, "  %s = %v\n", column, reflect.Indirect(single))
		}
	}
}

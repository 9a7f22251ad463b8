// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package entrytest lets the tests of both daemons check their writes against entry.Fields.
package entrytest

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Values holds the values of an entry by their entry.Field.Path.
type Values = map[string]any

// ForeignChanges returns the fields that differ between two values of an annotation, and that a daemon may not write.
// occasions says which occasions apply to the change of an entry.
func ForeignChanges(writer entry.Daemon, old, now string, occasions func(was, is Values) map[entry.Occasion]bool) (paths []string) {
	before, after := fieldsByEntry(old), fieldsByEntry(now)
	if writer != entry.Node && !slices.Equal(slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after))) {
		return []string{"the list of entries"}
	}
	for nadKey, is := range after {
		was := before[nadKey]
		applies := occasions(was, is)
		all := maps.Clone(is)
		maps.Copy(all, was)
		for path := range all {
			row := rowOf(path)
			allowed := row.Owner == writer || slices.ContainsFunc(row.Shared, func(o entry.Occasion) bool { return applies[o] })
			if !allowed && !reflect.DeepEqual(was[path], is[path]) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// fieldsByEntry returns the values in each entry by their path. It first encodes a valid entry as the daemons do, since
// that adds ip_address, for example.
func fieldsByEntry(annotation string) map[string]Values {
	networks, _ := podnet.ParseNetworks(annotation)
	for _, nadKey := range networks.Keys() {
		annotation, _ = entry.Edit("", annotation, nadKey, func(*podnet.Entry) {})
	}
	var entries map[string]Values
	_ = json.Unmarshal([]byte(annotation), &entries)
	byEntry := map[string]Values{}
	for nadKey, fields := range entries {
		byEntry[nadKey] = map[string]any{}
		for key, value := range fields {
			object, isObject := value.(map[string]any)
			if !isObject {
				byEntry[nadKey][key] = value
			}
			for inner, value := range object {
				byEntry[nadKey][key+"."+inner] = value
			}
		}
	}
	return byEntry
}

// rowOf returns the row of entry.Fields that applies to a path, or the zero Field.
func rowOf(path string) entry.Field {
	object, _, _ := strings.Cut(path, ".")
	for _, wanted := range []string{path, object} {
		if i := slices.IndexFunc(entry.Fields, func(f entry.Field) bool { return f.Path == wanted }); i >= 0 {
			return entry.Fields[i]
		}
	}
	return entry.Field{}
}

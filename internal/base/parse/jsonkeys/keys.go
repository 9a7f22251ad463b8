// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsonkeys lists the keys that encoding/json reads into a struct, so that no other list has to repeat
// the struct's tags.
package jsonkeys

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// Of returns the keys of the struct T, sorted. They include those of embedded structs.
func Of[T any]() []string {
	var keys []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		tag := field.Tag.Get("json")
		if field.Anonymous || !field.IsExported() || tag == "-" {
			continue
		}
		key, _, _ := strings.Cut(tag, ",")
		keys = append(keys, cmp.Or(key, field.Name))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Contains reports whether keys contains a key. Like encoding/json, it ignores case.
func Contains(keys []string, key string) bool {
	return slices.ContainsFunc(keys, func(k string) bool { return strings.EqualFold(k, key) })
}

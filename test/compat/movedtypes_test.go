// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"go/types"
	"slices"
)

// changesOfMovedTypes compares the structs that have become aliases for types of other packages. Of those, apidiff compares
// only the names.
func changesOfMovedTypes(before, after *types.Package) (changes []string) {
	for _, name := range before.Scope().Names() {
		released, wasDeclared := before.Scope().Lookup(name).Type().(*types.Named)
		alias, isType := after.Scope().Lookup(name).(*types.TypeName)
		if !wasDeclared || !isType || !alias.IsAlias() {
			continue
		}
		current := membersOf(alias.Type())
		for _, member := range membersOf(released) {
			if !slices.Contains(current, member) {
				changes = append(changes, name+": no longer has "+member)
			}
		}
	}
	return changes
}

// membersOf describes what a program can rely on in a type. It names other types without their packages.
func membersOf(t types.Type) (members []string) {
	add := func(o types.Object) {
		if o.Exported() {
			members = append(members, o.Name()+" "+types.TypeString(o.Type(), func(*types.Package) string { return "" }))
		}
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			add(field)
		}
	}
	for method := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		add(method.Obj())
	}
	if types.Comparable(t) {
		members = append(members, "the operator ==")
	}
	return members
}

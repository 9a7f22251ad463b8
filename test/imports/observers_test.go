// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package imports

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestOneFileListsTheObservers does for the files of package cniserver what the prohibitions do for the packages of the core.
func TestOneFileListsTheObservers(t *testing.T) {
	packages := list(t)
	server := packages[slices.IndexFunc(packages, func(p pkg) bool { return p.name() == "cniserver" })]
	var importers []string
	for _, name := range server.GoFiles {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(server.Dir, name), nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		isObserver := func(spec *ast.ImportSpec) bool {
			return isWithin(strings.Trim(spec.Path.Value, `"`), observersAndDiagnosis...)
		}
		if slices.ContainsFunc(file.Imports, isObserver) {
			importers = append(importers, name)
		}
	}
	if want := []string{"observers.go"}; !slices.Equal(importers, want) {
		t.Errorf("the files %q import observers or the diagnosis, but only %q may: add a hook to package hooks", importers, want)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package imports checks which of the product's packages import which: by an order of layers, and by prohibitions.
// Packages that only tests use may import anything.
package imports

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/"

// pkg is a package as "go list" describes it. Deps includes the indirect imports.
type pkg struct {
	ImportPath, Dir string
	GoFiles         []string
	Imports, Deps   []string
}

// name returns the package's path within the module.
func (p pkg) name() string { return strings.TrimPrefix(p.ImportPath, module) }

// TestImports checks the product against layers and prohibitions. It checks these too, since one with a misspelt or
// outdated path would pass for ever.
func TestImports(t *testing.T) {
	packages := product(list(t))
	for _, fault := range slices.Concat(layerFaults(packages, layers), prohibitionFaults(packages, prohibitions)) {
		t.Error(fault)
	}
}

func TestProductLeavesOutTestSupport(t *testing.T) {
	var got []string
	for _, p := range product([]pkg{
		{ImportPath: module + "a", Deps: []string{module + "a/internal/used"}},
		{ImportPath: module + "a/internal/used"},
		{ImportPath: module + "a/internal/fixture"},
		{ImportPath: module + "internal/fake"},
		{ImportPath: module + "test/lab", Deps: []string{module + "internal/fake"}},
	}) {
		got = append(got, p.name())
	}
	if want := []string{"a", "a/internal/used"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// product returns the commands and public packages outside the folder test, and the packages that they depend on.
func product(packages []pkg) []pkg {
	isUsed := map[string]bool{}
	for _, p := range packages {
		if isWithin(p.name(), "test") || strings.Contains(p.ImportPath, "/internal/") {
			continue
		}
		isUsed[p.ImportPath] = true
		for _, path := range p.Deps {
			isUsed[path] = true
		}
	}
	return slices.DeleteFunc(packages, func(p pkg) bool { return !isUsed[p.ImportPath] })
}

func list(t *testing.T) []pkg {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Dir,GoFiles,Imports,Deps", module+"...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var packages []pkg
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p pkg
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		// Go caches a test's result until something changes that the test has read itself, so what "go list" reads doesn't count.
		if _, err := os.ReadDir(p.Dir); err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
	return packages
}

// isWithin reports whether a path is one of the folders, or below one.
func isWithin(path string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(path+"/", folder+"/") })
}

// emptyFolders describes each folder that contains none of the packages.
func emptyFolders(packages []pkg, folders []string) []string {
	var faults []string
	for _, folder := range folders {
		if !slices.ContainsFunc(packages, func(p pkg) bool { return isWithin(p.name(), folder) }) {
			faults = append(faults, "a rule names the folder "+folder+", which has no package of the product")
		}
	}
	return faults
}

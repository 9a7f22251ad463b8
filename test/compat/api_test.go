// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"bytes"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

// TestGoAPI checks that programs which import a release still compile.
func TestGoAPI(t *testing.T) {
	record := func(t *testing.T, source string) []byte { return snapshot(t, compile(t, source)) }
	forEachRelease(t, "api.txtar", record, func(t *testing.T, _ string, released []byte) {
		for _, change := range incompatibleChanges(released, compile(t, checkout)) {
			t.Error(change)
		}
	})
}

// TestGoAPIFindsBreaks edits a snapshot of the checkout, so that the checkout breaks it.
func TestGoAPIFindsBreaks(t *testing.T) {
	current := compile(t, checkout)
	intact := snapshot(t, current)
	for _, c := range []struct{ now, released, want string }{
		{"func SwitchName(", "func BridgeName(", "podnet: BridgeName: removed"},
		{"func SwitchName(", "func SwitchName(vlan int, ", "podnet: SwitchName: changed"},
		{"DefaultMTU = 1500", "DefaultMTU = 1400", "podnet: DefaultMTU: value changed"},
		{"\tClusterID ", "\tSiteID ", "cniserver: Config.SiteID: removed"},
		{"\tFollowPods(", "\t// FollowPods(", "cniserver: Pods.FollowPods: added"},
		{"-- networks --", "-- nets --", "nets: "},
	} {
		released := bytes.ReplaceAll(intact, []byte(c.now), []byte(c.released))
		got := strings.Join(incompatibleChanges(released, current), "\n")
		if !strings.Contains(got, c.want) {
			t.Errorf("%q became %q: changes = %q, want %q", c.released, c.now, got, c.want)
		}
	}
}

// compiled imports the packages of a source tree, and their dependencies.
type compiled struct {
	types.Importer
	public []string // paths of the packages that users may import
}

// compile returns a new importer for each call, because an importer is not safe for concurrent use.
func compile(t *testing.T, source string) compiled {
	t.Helper()
	packages := listings.get(source, func() listing { return listPackages(t, source) })
	lookUp := func(path string) (io.ReadCloser, error) { return os.Open(packages.exports[path]) }
	return compiled{Importer: importer.ForCompiler(token.NewFileSet(), "gc", lookUp), public: packages.public}
}

// listing is what "go list" reports about a source tree.
type listing struct {
	public  []string
	exports map[string]string // the files with export data, by the package's path
}

var listings onceEach[listing]

func listPackages(t *testing.T, source string) listing {
	t.Helper()
	l := listing{exports: map[string]string{}}
	libraries := output(t, goCommand(source, "list", "-e", "-find", "-f", `{{if ne .Name "main"}}{{.ImportPath}}{{end}}`, "./..."))
	for path := range strings.FieldsSeq(string(libraries)) {
		if !strings.Contains(path, "/internal/") && !strings.HasPrefix(path, module+"test/") {
			l.public = append(l.public, path)
		}
	}
	args := append([]string{"-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, l.public...)
	for line := range strings.Lines(string(output(t, goCommand(source, "list", args...)))) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		l.exports[path] = file
	}
	return l
}

// incompatibleChanges returns what apidiff finds between a snapshot and the current packages.
func incompatibleChanges(snapshot []byte, current types.Importer) []string {
	released := snapshotImporter{sources: map[string][]byte{}, checked: map[string]*types.Package{}, dependencies: current}
	files := txtar.Parse(snapshot).Files
	for _, file := range files {
		released.sources[module+file.Name] = file.Data
	}
	var changes []string
	for _, file := range files {
		before, err := released.Import(module + file.Name)
		if err != nil {
			changes = append(changes, file.Name+": the snapshot no longer compiles: "+err.Error())
			continue
		}
		after, err := current.Import(module + file.Name)
		if err != nil {
			changes = append(changes, file.Name+": package removed: "+err.Error())
			continue
		}
		for _, change := range apidiff.Changes(before, after).Changes {
			if !change.Compatible {
				changes = append(changes, file.Name+": "+change.Message)
			}
		}
	}
	return changes
}

// snapshotImporter type-checks the packages of a snapshot against today's dependencies.
type snapshotImporter struct {
	sources      map[string][]byte
	checked      map[string]*types.Package
	dependencies types.Importer
}

func (s snapshotImporter) Import(path string) (*types.Package, error) {
	if pkg, ok := s.checked[path]; ok {
		return pkg, nil
	}
	source, ok := s.sources[path]
	if !ok {
		return s.importDependency(path)
	}
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, source, 0)
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: s, IgnoreFuncBodies: true}
	pkg, err := config.Check(path, positions, []*ast.File{file}, nil)
	if err != nil {
		return nil, err
	}
	s.checked[path] = pkg
	return pkg, nil
}

// importDependency replaces a removed internal package by an empty one. A snapshot also imports the packages of unexported
// fields, without using them. If the exported API does use one, the snapshot still fails to compile.
func (s snapshotImporter) importDependency(path string) (*types.Package, error) {
	pkg, err := s.dependencies.Import(path)
	if err == nil || !strings.Contains(path, "/internal/") {
		return pkg, err
	}
	pkg = types.NewPackage(path, "removed")
	pkg.MarkComplete()
	return pkg, nil
}

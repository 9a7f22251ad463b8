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
	"path"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

// TestGoAPI checks the Go names that the last release's manual shows, with the fields, methods and types to which they lead.
// An incompatible change passes only if the changelog names it.
func TestGoAPI(t *testing.T) {
	record := func(t *testing.T, source string) []byte { return snapshot(t, compile(t, source), documentedNames(t)) }
	changelog := readFile(t, checkout+"/CHANGELOG.md")
	for _, change := range incompatibleChanges(lastInterface(t, "api.txtar", record), compile(t, checkout)) {
		if !bytes.Contains(changelog, []byte("`"+changedName(change)+"`")) {
			t.Errorf("%s, and the changelog has no step for %s", change, changedName(change))
		}
	}
}

// TestGoAPIFindsBreaks edits a snapshot of the checkout, so that the checkout breaks it.
func TestGoAPIFindsBreaks(t *testing.T) {
	current := compile(t, checkout)
	intact := snapshot(t, current, documentedNames(t))
	for _, c := range []struct{ now, released, want string }{
		{"func Configure(", "func Setup(", "informersource.Setup"},
		{"func Configure(", "func Configure(zone string, ", "informersource.Configure"},
		{"DefaultACLLoggingRateLimit = 20", "DefaultACLLoggingRateLimit = 10", "controller.DefaultACLLoggingRateLimit"},
		{"\tNBClient ", "\tClient ", "controller.Config.Client"},
		{"(*Controller) Ready(", "(*Controller) Healthy(", "controller.Controller.Healthy"},
		{"\tFollowPods(", "\t// FollowPods(", "cniserver.Pods.FollowPods"},
		{"-- informersource --", "-- sources --", "sources"},
	} {
		changes := incompatibleChanges(bytes.ReplaceAll(intact, []byte(c.now), []byte(c.released)), current)
		if !slices.ContainsFunc(changes, func(change string) bool { return changedName(change) == c.want }) {
			t.Errorf("%q became %q: changes = %q, want one of %s", c.released, c.now, changes, c.want)
		}
	}
}

// documentedNames returns the top-level names that the last release's manual shows, such as "controller/services.New".
func documentedNames(t *testing.T) []string {
	t.Helper()
	return lines(readFile(t, interfacePath("go-names.txt")))
}

// changedName returns the subject of a change: "sbdb.View.Run" for "sbdb: (*View).Run: removed", or else the package.
func changedName(change string) string {
	parts := strings.SplitN(change, ": ", 3)
	if strings.Contains(parts[1], " ") {
		return parts[0]
	}
	return parts[0] + "." + strings.NewReplacer("(*", "", ")", "").Replace(parts[1])
}

// compile returns an importer of a source tree's public packages and their dependencies. It returns a new one for each call,
// because an importer is not safe for concurrent use.
func compile(t *testing.T, source string) types.Importer {
	t.Helper()
	exports := exportFiles.get(source, func() map[string]string { return listExportFiles(t, source) })
	lookUp := func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }
	return importer.ForCompiler(token.NewFileSet(), "gc", lookUp)
}

var exportFiles onceEach[map[string]string]

// listExportFiles compiles the packages with documented names, and returns the files with export data by the package's path.
func listExportFiles(t *testing.T, source string) map[string]string {
	t.Helper()
	args := []string{"-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, name := range documentedNames(t) {
		args = append(args, module+strings.TrimSuffix(name, path.Ext(name)))
	}
	exports := map[string]string{}
	for _, line := range lines(output(t, goCommand(source, "list", args...))) {
		importPath, file, _ := strings.Cut(line, " ")
		exports[importPath] = file
	}
	return exports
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

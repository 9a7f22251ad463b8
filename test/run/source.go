// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// A testPackage is a package with tests.
type testPackage struct {
	importPath     string
	module, folder string // relative to the repository, such as "./dhcp"
	dependencies   int    // the number of packages that it imports, directly or not
	concurrent     bool   // it or one of its tests has goroutines or locks
	tests          []test
}

// A test is a top-level test, a fuzz target or an example.
type test struct {
	name string
	pkg  *testPackage
	lab  bool // its file needs the build tag lab
	// generated is true for a simulation, which is in a file sim_*_test.go, and for a test that calls seed.Count or seed.Each.
	generated bool
	traits    []testenv.Trait
}

// has reports whether the test declares any of the traits.
func (t test) has(traits ...testenv.Trait) bool {
	return slices.ContainsFunc(traits, func(trait testenv.Trait) bool { return slices.Contains(t.traits, trait) })
}

// read finds the package's tests and their traits in its files.
func (p *testPackage) read(repository fs.FS, files []string) error {
	for _, name := range files {
		name = path.Join(p.folder, name)
		text, err := fs.ReadFile(repository, name)
		if err != nil {
			return err
		}
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, name, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		p.concurrent = p.concurrent || isConcurrent(file)
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		if stray := findSeedsOfLabHelper(file); stray != nil {
			return fmt.Errorf(`%v: with the build tag lab, only a top-level test may call seed.Count or seed.Each, or else "make test-long" doesn't find it`, positions.Position(stray.Pos()))
		}
		if stray := p.addTests(file, strings.HasPrefix(path.Base(name), "sim_")); stray != nil {
			return fmt.Errorf("%v: testenv.Declare must be the first statement of a top-level test, and name constants of testenv", positions.Position(stray.Pos()))
		}
	}
	return p.checkUnitTests()
}

// checkUnitTests rejects the traits that would have no effect, because every unit test runs in "make test-unit".
func (p *testPackage) checkUnitTests() error {
	for _, t := range p.tests {
		for _, trait := range t.traits {
			if t.isUnitTest() && trait != testenv.SlowWithRace {
				return fmt.Errorf("%s %s: the trait %s needs the build tag lab", p.folder, t.name, trait)
			}
		}
	}
	return nil
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)($|[^a-z])`)

// addTests adds the tests of a file. It returns a call of testenv.Declare that it can't use, or nil.
func (p *testPackage) addTests(file *ast.File, isSimulation bool) (stray ast.Node) {
	var used []*ast.CallExpr
	for _, declaration := range file.Decls {
		function := asTest(declaration)
		if function == nil {
			continue
		}
		call, traits := declarationOf(function)
		used = append(used, call)
		generated := isSimulation || countsSeeds(function)
		p.tests = append(p.tests, test{name: function.Name.Name, pkg: p, lab: needsLabTag(file), generated: generated, traits: traits})
	}
	for node := range ast.Preorder(file) {
		if call, ok := node.(*ast.CallExpr); ok && nameIn("testenv", call.Fun) == "Declare" && !slices.Contains(used, call) {
			return call
		}
	}
	return nil
}

// asTest returns nil unless a declaration is that of a test.
func asTest(declaration ast.Decl) *ast.FuncDecl {
	function, ok := declaration.(*ast.FuncDecl)
	if !ok || function.Recv != nil || function.Name.Name == "TestMain" || !testName.MatchString(function.Name.Name) {
		return nil
	}
	return function
}

// countsSeeds reports whether a declaration uses seed.Count or seed.Each.
func countsSeeds(declaration ast.Decl) bool {
	for node := range ast.Preorder(declaration) {
		if name := nameIn("seed", node); name == "Count" || name == "Each" {
			return true
		}
	}
	return false
}

// findSeedsOfLabHelper returns a declaration that needs the build tag lab, is no test, and uses seed.Count or seed.Each, or nil.
func findSeedsOfLabHelper(file *ast.File) ast.Decl {
	if !needsLabTag(file) {
		return nil
	}
	for _, declaration := range file.Decls {
		if asTest(declaration) == nil && countsSeeds(declaration) {
			return declaration
		}
	}
	return nil
}

// declarationOf returns the call of testenv.Declare with which a function begins, and its traits. It returns nil if there
// is no valid one.
func declarationOf(function *ast.FuncDecl) (*ast.CallExpr, []testenv.Trait) {
	if function.Body == nil || len(function.Body.List) == 0 {
		return nil, nil
	}
	first, ok := function.Body.List[0].(*ast.ExprStmt)
	if !ok {
		return nil, nil
	}
	call, ok := first.X.(*ast.CallExpr)
	if !ok || nameIn("testenv", call.Fun) != "Declare" || len(call.Args) == 0 {
		return nil, nil
	}
	var traits []testenv.Trait
	for _, argument := range call.Args[1:] {
		name := nameIn("testenv", argument)
		if name == "" {
			return nil, nil
		}
		traits = append(traits, testenv.Trait(name))
	}
	return call, traits
}

// nameIn returns Name for the expression pkg.Name, and "" for any other node.
func nameIn(pkg string, node ast.Node) string {
	selector, ok := node.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	if left, ok := selector.X.(*ast.Ident); !ok || left.Name != pkg {
		return ""
	}
	return selector.Sel.Name
}

// needsLabTag reports whether a file's build constraint names the tag lab.
func needsLabTag(file *ast.File) bool {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if constraint.IsGoBuild(comment.Text) {
				return labTag.MatchString(comment.Text)
			}
		}
	}
	return false
}

var labTag = regexp.MustCompile(`[^!]\blab\b`)

// isConcurrent reports whether a file takes a lock, has a go statement, or calls a function that starts a goroutine for
// it, as sync.WaitGroup.Go and time.AfterFunc do.
func isConcurrent(file *ast.File) bool {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.GoStmt:
			return true
		case *ast.SelectorExpr:
			if slices.Contains([]string{"Lock", "Go", "AfterFunc"}, node.Sel.Name) {
				return true
			}
		}
	}
	return false
}

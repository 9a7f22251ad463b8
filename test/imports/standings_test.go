// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package imports

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	guestlease   = "cniserver/internal/guests/guestlease"
	leaseState   = module + "cniserver/watcher.State"
	standingType = module + "internal/annotation/standing.Standing"
)

// leaseWriters are the functions that may set the fields of a watcher.State: Next, and those that make a first state.
var leaseWriters = []string{
	"guestlease.Next", "guestlease.FirstState", "guestlease.WithoutAddressLearning", "podapi.MigratedState", "podapi.withInheritedRenewal",
}

// leaseCopies are the fields that hold only a copy of a watcher.State, or a first one.
var leaseCopies = []string{"state.Add.MigratedState", "state.GuestPort.State", "guest.snapshot.state"}

// TestOnlyNextChangesAStanding does what the types can't, since the fields of watcher.State are released.
func TestOnlyNextChangesAStanding(t *testing.T) {
	packages := product(list(t))
	checker := newTypeChecker(t, packages)
	var writers []string
	for _, p := range packages {
		if !isWithin(p.name(), "cniserver") || isWithin(p.name(), "cniserver/watcher") {
			continue
		}
		for _, b := range checker.bypassesIn(p.ImportPath, checker.parse(p)) {
			if slices.Contains(leaseWriters, b.function) {
				writers = append(writers, b.function)
				continue
			}
			t.Errorf("%s: %s %s: pass an event to guestlease.Next, or derive the standing in package standing", b.place, b.function, b.what)
		}
	}
	for _, name := range leaseWriters {
		if !slices.Contains(writers, name) {
			t.Errorf("%s changes no state, so this test is outdated", name)
		}
	}
}

func TestBypassesOfNextAreFound(t *testing.T) {
	checker := newTypeChecker(t, list(t))
	for statement, isBypass := range map[string]bool{
		"p.state.Void = true":                              true,
		"s.Renewal.Pending = false":                        true,
		"s.Lease.Expires, _ = s.Opened, 0":                 true,
		"s.Renewal.LeaseTime++":                            true,
		"_ = &p.state.Renewal":                             true,
		"p.state = *s":                                     true,
		"*s = watcher.State{}":                             true,
		"_, _ = s.Next(s.Opened, nil)":                     true,
		"p.standing = standing.Lapsed":                     true,
		"_ = port{standing: standing.InForce}":             true,
		"p.state, _ = guestlease.Next(s.Opened, *s, nil)":  false,
		"old := p.state; old = *s; _ = old":                false,
		"s = &p.state":                                     false,
		"p.standing = guestlease.StandingOf(s.Opened, *s)": false,
	} {
		source := fmt.Sprintf(`package p
			import (%q; %q; %q)
			type port struct { state watcher.State; standing standing.Standing }
			func f(p *port, s *watcher.State) { %s }`, module+guestlease, module+"cniserver/watcher", module+"internal/annotation/standing", statement)
		file, err := parser.ParseFile(checker.files, "p.go", source, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := checker.bypassesIn("p", []*ast.File{file}); len(got) > 0 != isBypass {
			t.Errorf("%s: got the bypasses %v", statement, got)
		}
	}
}

// bypass is a place that changes the state or standing of a lease without guestlease.Next.
type bypass struct{ place, function, what string }

func (c *typeChecker) bypassesIn(path string, files []*ast.File) (found []bypass) {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{}}
	c.check(path, files, info)
	for _, file := range files {
		for _, decl := range file.Decls {
			name := file.Name.Name
			if f, ok := decl.(*ast.FuncDecl); ok {
				name += "." + f.Name.Name
			}
			for n := range ast.Preorder(decl) {
				what := changeOfState(info, n)
				if path != module+guestlease && setsStanding(info, n) {
					what = "sets a standing"
				}
				if what != "" {
					found = append(found, bypass{c.files.Position(n.Pos()).String(), name, what})
				}
			}
		}
	}
	return found
}

// changeOfState says how a node changes a watcher.State without guestlease.Next. It returns "" if it doesn't.
func changeOfState(info *types.Info, n ast.Node) string {
	switch n := n.(type) {
	case *ast.AssignStmt:
		for _, target := range n.Lhs {
			if isPartOfState(info, target) {
				return "sets " + types.ExprString(target)
			}
			if holdsLiveState(info, target) && !isCallOfNext(info, n.Rhs[0]) {
				return "replaces " + types.ExprString(target)
			}
		}
	case *ast.IncDecStmt:
		if isPartOfState(info, n.X) {
			return "sets " + types.ExprString(n.X)
		}
	case *ast.UnaryExpr:
		// Records hold a lease that is to be released by a pointer, and only read it.
		if n.Op == token.AND && isPartOfState(info, n.X) && typeName(info, n.X) != module+"dhcp.Lease" {
			return "takes the address of " + types.ExprString(n.X)
		}
	case *ast.SelectorExpr:
		if n.Sel.Name == "Next" && typeName(info, n.X) == leaseState {
			return "calls watcher.State.Next"
		}
	}
	return ""
}

// setsStanding reports whether a node gives a variable or field a constant standing.
func setsStanding(info *types.Info, n ast.Node) bool {
	isConstant := func(e ast.Expr) bool { return info.Types[e].Value != nil && typeName(info, e) == standingType }
	switch n := n.(type) {
	case *ast.AssignStmt:
		return slices.ContainsFunc(n.Rhs, isConstant)
	case *ast.KeyValueExpr:
		return isConstant(n.Value)
	}
	return false
}

func isPartOfState(info *types.Info, e ast.Expr) bool {
	field, ok := ast.Unparen(e).(*ast.SelectorExpr)
	return ok && (typeName(info, field.X) == leaseState || isPartOfState(info, field.X))
}

// holdsLiveState reports whether an expression is a watcher.State other than a plain variable or one of leaseCopies.
func holdsLiveState(info *types.Info, e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return false
	case *ast.SelectorExpr:
		if slices.Contains(leaseCopies, filepath.Base(typeName(info, e.X))+"."+e.Sel.Name) {
			return false
		}
	}
	return fmt.Sprint(info.TypeOf(e)) == leaseState
}

func isCallOfNext(info *types.Info, e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	name, _ := call.Fun.(*ast.Ident)
	if qualified, ok := call.Fun.(*ast.SelectorExpr); ok {
		name = qualified.Sel
	}
	f, ok := info.Uses[name].(*types.Func)
	return ok && f.FullName() == module+guestlease+".Next"
}

// typeName returns the type of an expression, or that to which it points.
func typeName(info *types.Info, e ast.Expr) string {
	return strings.TrimPrefix(fmt.Sprint(info.TypeOf(e)), "*")
}

// typeChecker finds the types of expressions from the module's source. It compiles nothing, and leaves other modules' types unknown.
type typeChecker struct {
	t        *testing.T
	files    *token.FileSet
	packages []pkg
	imported map[string]*types.Package
}

func newTypeChecker(t *testing.T, packages []pkg) *typeChecker {
	return &typeChecker{t: t, files: token.NewFileSet(), packages: packages, imported: map[string]*types.Package{}}
}

// Import implements types.Importer.
func (c *typeChecker) Import(path string) (*types.Package, error) {
	i := slices.IndexFunc(c.packages, func(p pkg) bool { return p.ImportPath == path })
	if i < 0 {
		return nil, fmt.Errorf("%s is outside the module", path)
	}
	if c.imported[path] == nil {
		c.imported[path] = c.check(path, c.parse(c.packages[i]), nil)
	}
	return c.imported[path], nil
}

// check skips the bodies of functions if info is nil.
func (c *typeChecker) check(path string, files []*ast.File, info *types.Info) *types.Package {
	config := types.Config{Importer: c, IgnoreFuncBodies: info == nil, Error: func(error) {}}
	checked, _ := config.Check(path, c.files, files, info) // Each use of another module is an error.
	return checked
}

func (c *typeChecker) parse(p pkg) (files []*ast.File) {
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(c.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			c.t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

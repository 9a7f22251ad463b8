// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package imports

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// askingNames matches, by import path, the names with which code builds or sends a question by ARP, neighbor discovery or ICMP.
// All functions of package neigh count too. Its policies and errors are for everybody, so the import itself can't be banned.
var askingNames = map[string]*regexp.Regexp{
	neighPath:                     regexp.MustCompile(`^Query$`),
	module + "internal/net/ether": regexp.MustCompile(`^(ARPRequest|ARPFrame|SolicitationFrame|RouterSolicitationFrame)$`),
	module + "dhcp":               regexp.MustCompile(`^(Probe|Resolve|Reach|Announce|Announce6|Solicit|SolicitRouters|AwaitHop)$`),
	"golang.org/x/net/icmp":       regexp.MustCompile(`^Echo$`),
}

const neighPath = module + "internal/net/neigh"

// askingMethods are those of links.Opener whose connections are only good for questions.
var askingMethods = []string{"ToGuest", "TapUplink"}

func TestOnlyPackageProbeAsksQuestions(t *testing.T) {
	var inProbe []string
	for _, p := range product(list(t)) {
		if !isWithin(p.name(), "cniserver") {
			continue
		}
		for _, name := range p.GoFiles {
			found := questionsIn(t, filepath.Join(p.Dir, name), nil)
			switch {
			case p.name() == core+"probe":
				inProbe = append(inProbe, found...)
			case len(found) > 0:
				t.Errorf("%s/%s uses %q: questions belong in package probe, which paces them and checks their addresses", p.name(), name, found)
			}
		}
	}
	for _, name := range append([]string{"Query", "ARPRequest", "DetectConflict"}, askingMethods...) {
		if !slices.Contains(inProbe, name) {
			t.Errorf("package probe doesn't use %s, so this test is outdated", name)
		}
	}
}

func TestQuestionsAreFound(t *testing.T) {
	got := questionsIn(t, "a.go", `package a
		import n "`+neighPath+`"
		var _ = []any{n.Resolve(n.Holder), n.Query{}, n.ErrSilent, other.Resolve(), m.links.ToGuest()}`)
	if want := []string{"Resolve", "Query", "ToGuest"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// questionsIn returns the names with which a file asks questions. It reads the file if source is nil.
func questionsIn(t *testing.T, filename string, source any) (found []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), filename, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	paths := map[string]string{}
	for _, spec := range file.Imports {
		path := strings.Trim(spec.Path.Value, `"`)
		paths[cmp.Or(spec.Name, ast.NewIdent(filepath.Base(path))).Name] = path
	}
	var called ast.Expr
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.CallExpr:
			called = n.Fun
		case *ast.SelectorExpr:
			path := paths[types.ExprString(n.X)]
			isListed := askingNames[path] != nil && askingNames[path].MatchString(n.Sel.Name)
			if isListed || path == neighPath && n == called || slices.Contains(askingMethods, n.Sel.Name) {
				found = append(found, n.Sel.Name)
			}
		}
	}
	return found
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package imports

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"testing"
)

// conclusionType matches the types whose values say what is wrong, why, or what to do.
var conclusionType = regexp.MustCompile(`^(\[\])?(finding\.(Finding|Cause|Candidate|Remedy)|assess\.(Result|Row)|status\.Problem)$`)

func TestOnlyPackageAssessConcludes(t *testing.T) {
	inAssess := 0
	for _, p := range product(list(t)) {
		for _, name := range p.GoFiles {
			found := conclusionsIn(t, filepath.Join(p.Dir, name))
			switch {
			case isWithin(p.name(), "internal/diagnose/assess"):
				inAssess += len(found)
			case p.name() == "internal/finding/objectrules":
				// The controller needs this one rule, and must not import package assess.
			case len(found) > 0:
				t.Errorf("%s/%s creates %q: give the facts to package assess, so that all outputs agree", p.name(), name, found)
			}
		}
	}
	if inAssess == 0 {
		t.Error("package assess creates no finding, so this test is outdated")
	}
}

// conclusionsIn returns the types of the literals with which a file draws conclusions.
func conclusionsIn(t *testing.T, filename string) (found []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), filename, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		literal, ok := n.(*ast.CompositeLit)
		if !ok || len(literal.Elts) == 0 {
			continue
		}
		_, isList := literal.Type.(*ast.ArrayType)
		_, hasLiterals := literal.Elts[0].(*ast.CompositeLit)
		if name := types.ExprString(literal.Type); conclusionType.MatchString(name) && (!isList || hasLiterals) {
			found = append(found, name)
		}
	}
	return found
}

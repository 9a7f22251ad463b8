// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// TestSharedHelpersAreInHarness checks that no file uses a method of world that a scenario's file declares. It compares
// only names, so it skips a name that another method or a field has too.
func TestSharedHelpersAreInHarness(t *testing.T) {
	t.Parallel()
	filenames, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	declaredIn := map[string]string{}
	usedIn := map[string][]string{}
	isAmbiguous := map[string]bool{}
	for _, filename := range filenames {
		file, err := parser.ParseFile(token.NewFileSet(), filename, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.SelectorExpr:
				usedIn[node.Sel.Name] = append(usedIn[node.Sel.Name], filename)
			case *ast.StructType:
				for _, field := range node.Fields.List {
					for _, name := range field.Names {
						isAmbiguous[name.Name] = true
					}
				}
			case *ast.FuncDecl:
				if isMethodOfWorld(node) {
					declaredIn[node.Name.Name] = filename
				} else if node.Recv != nil {
					isAmbiguous[node.Name.Name] = true
				}
			}
		}
	}
	if len(declaredIn) == 0 {
		t.Fatal("the type world has no methods, so this test is outdated")
	}
	for method, home := range declaredIn {
		if strings.HasPrefix(home, "harness_") || isAmbiguous[method] {
			continue
		}
		for _, user := range usedIn[method] {
			if user != home {
				t.Errorf("%s uses world.%s of %s: move the method into the harness_ file of its job", user, method, home)
			}
		}
	}
}

func isMethodOfWorld(function *ast.FuncDecl) bool {
	return function.Recv != nil && strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*") == "world"
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var update = flag.Bool("update", false, "write what is generated in the documentation")

// printed returns what a function prints on the standard output, and its error.
func printed(t *testing.T, run func() error) (string, error) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	stdout := os.Stdout
	os.Stdout = out
	err = run()
	os.Stdout = stdout
	return read(t, out.Name()), err
}

// TestConfiguration checks that each field of a network configuration, and each annotation, is documented.
func TestConfiguration(t *testing.T) {
	doc := read(t, "../../docs/reference/configuration.md")
	names := fieldsOf(reflect.TypeFor[podnet.NetConf](), "")
	names = append(names, fieldsOf(reflect.TypeFor[podnet.IPAM](), "ipam.")...)
	for _, value := range constants(t, regexp.MustCompile(`Annotation$`), "podnet", "controller") {
		names = append(names, value)
	}
	if len(names) < 20 {
		t.Errorf("only %q are looked for", names)
	}
	for _, name := range names {
		if !strings.Contains(doc, "\n| `"+name+"` |") {
			t.Errorf("docs/reference/configuration.md doesn't have %s", name)
		}
	}
}

// fieldsOf returns the JSON names of a struct's own fields, each after the prefix.
func fieldsOf(of reflect.Type, prefix string) (names []string) {
	for f := range of.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "-" && f.Type != reflect.TypeFor[podnet.IPAM]() { // whose own fields are looked for
			names = append(names, prefix+name)
		}
	}
	return names
}

// TestNamedTests checks that the tests that the documentation names exist.
func TestNamedTests(t *testing.T) {
	var all strings.Builder
	if err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, "_test.go") {
			all.WriteString(read(t, path))
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	var pages []string
	for _, pattern := range []string{"docs/*/*.md", "test/*.md", "test/*/*.md", "cniserver/*.md"} {
		matches, err := filepath.Glob("../../" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, matches...)
	}
	named := 0
	for _, page := range pages {
		for _, name := range regexp.MustCompile("`((?:Test|Fuzz)[A-Z]\\w*)(?:/(\\w+))?`").FindAllStringSubmatch(read(t, page), -1) {
			named++
			part := strings.ReplaceAll(name[2], "_", " ")
			if !strings.Contains(all.String(), "\nfunc "+name[1]+"(") || part != "" && !strings.Contains(all.String(), strconv.Quote(part)) {
				t.Errorf("%s names %s, which doesn't exist", page, name[0])
			}
		}
	}
	if named < 50 {
		t.Errorf("the documentation names only %d tests", named)
	}
}

// constants returns the values of the constants in and below these directories whose names match.
func constants(t *testing.T, names *regexp.Regexp, dirs ...string) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, dir := range dirs {
		eachFile(t, dir, func(file *ast.File) {
			for _, d := range file.Decls {
				decl, ok := d.(*ast.GenDecl)
				if !ok || decl.Tok != token.CONST {
					continue
				}
				for _, s := range decl.Specs {
					spec := s.(*ast.ValueSpec)
					for i, name := range spec.Names {
						if !names.MatchString(name.Name) || i >= len(spec.Values) {
							continue
						}
						if value, ok := spec.Values[i].(*ast.BasicLit); ok {
							found[name.Name+" of "+dir+", package "+file.Name.Name] = strings.Trim(value.Value, `"`)
						}
					}
				}
			}
		})
	}
	if len(found) == 0 {
		t.Errorf("no constants %v in %v", names, dirs)
	}
	return found
}

// eachFile calls see with each Go file in and below a directory, except for tests.
func eachFile(t *testing.T, dir string, see func(*ast.File)) {
	t.Helper()
	files := 0
	err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			return err
		}
		files++
		see(file)
		return nil
	})
	if err != nil || files == 0 {
		t.Fatalf("read %d files in %s: %v", files, dir, err)
	}
}

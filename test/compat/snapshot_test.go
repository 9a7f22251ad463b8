// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"fmt"
	"go/format"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

// snapshot returns Go declarations of the names, and of all types to which they lead, in a file for each package. apidiff's own
// snapshots are the compiler's export data, which is large and changes with Go's releases.
func snapshot(t *testing.T, c types.Importer, names []string) []byte {
	t.Helper()
	var queue []string // path.Name
	for _, name := range names {
		queue = append(queue, module+name)
	}
	stubs := map[string]*stub{}
	for ; len(queue) > 0; queue = queue[1:] {
		parts := qualifiedName.FindStringSubmatch(queue[0])
		path, name := parts[1], parts[2]
		if stubs[path] == nil {
			pkg, err := c.Import(path)
			must(t, err)
			stubs[path] = &stub{pkg: pkg, imports: map[string]string{}, declarations: map[string]string{}}
		}
		queue = append(queue, stubs[path].add(name)...)
	}
	var archive txtar.Archive
	for _, path := range slices.Sorted(maps.Keys(stubs)) {
		source, err := stubs[path].source()
		must(t, err)
		archive.Files = append(archive.Files, txtar.File{Name: strings.TrimPrefix(path, module), Data: source})
	}
	return txtar.Format(&archive)
}

// qualifiedName matches a name of this module, as go/types prints it.
var qualifiedName = regexp.MustCompile(`(` + regexp.QuoteMeta(module) + `[\w/]+)\.(\w+)`)

// stub is a package without function bodies and unexported fields.
type stub struct {
	pkg          *types.Package
	imports      map[string]string // paths by local name
	declarations map[string]string // by name
}

// add declares a name unless it is declared, and returns the qualified names that it refers to.
func (s *stub) add(name string) []string {
	if s.declarations[name] != "" {
		return nil
	}
	object := s.pkg.Scope().Lookup(name)
	s.declarations[name] = declaration(object, s.importName)
	return qualifiedName.FindAllString(declaration(object, nil), -1)
}

func (s *stub) importName(pkg *types.Package) string {
	if pkg == s.pkg {
		return ""
	}
	name := pkg.Name()
	for s.imports[name] != "" && s.imports[name] != pkg.Path() {
		name += "_"
	}
	s.imports[name] = pkg.Path()
	return name
}

func (s *stub) source() ([]byte, error) {
	text := fmt.Appendf(nil, "package %s\n", s.pkg.Name())
	for _, name := range slices.Sorted(maps.Keys(s.imports)) {
		text = fmt.Appendf(text, "import %s %q\n", name, s.imports[name])
	}
	for _, name := range slices.Sorted(maps.Keys(s.declarations)) {
		text = fmt.Appendln(text, s.declarations[name])
	}
	return format.Source(text)
}

func declaration(object types.Object, q types.Qualifier) string {
	text := types.ObjectString(object, q)
	switch object := object.(type) {
	case *types.Const:
		text, _, _ = strings.Cut(text, " untyped ")
		return text + " = " + object.Val().ExactString()
	case *types.Func:
		return text + " {}"
	case *types.TypeName:
		if !object.IsAlias() {
			return typeDeclaration(object.Type().(*types.Named), q)
		}
	}
	return text
}

func typeDeclaration(named *types.Named, q types.Qualifier) string {
	underlying := named.Underlying()
	if s, ok := underlying.(*types.Struct); ok {
		underlying = visibleFields(s)
	}
	text := "type " + types.TypeString(named, q) + " " + types.TypeString(underlying, q)
	for method := range named.Methods() {
		if method.Exported() {
			receiver := types.TypeString(method.Signature().Recv().Type(), q)
			signature := strings.TrimPrefix(types.TypeString(method.Type(), q), "func")
			text += fmt.Sprintf("\nfunc (%s) %s%s {}", receiver, method.Name(), signature)
		}
	}
	return text
}

// visibleFields returns a struct's exported and embedded fields. The result is comparable only if s is.
func visibleFields(s *types.Struct) *types.Struct {
	var fields []*types.Var
	for field := range s.Fields() {
		if field.Exported() || field.Embedded() {
			fields = append(fields, field)
		}
	}
	if !types.Comparable(s) && types.Comparable(types.NewStruct(fields, nil)) {
		fields = append(fields, types.NewField(0, nil, "_", types.NewSlice(types.Typ[types.Int]), false))
	}
	return types.NewStruct(fields, nil)
}

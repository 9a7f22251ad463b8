// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Command generate does what "modelgen --extended" does, for the tables in databases.go. It runs in
// the folder models.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/ovn-org/libovsdb/modelgen"
	"github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/nbschema"
)

func main() {
	log.SetFlags(0)
	for _, db := range databases {
		if err := generate(db); err != nil {
			log.Fatalf("generate models from %s: %v", db.schemaFile, err)
		}
	}
}

func generate(db database) error {
	text, err := os.ReadFile(db.schemaFile)
	if err != nil {
		return err
	}
	schema, err := db.selectTables(text)
	if err != nil {
		return err
	}
	pkg := filepath.Dir(db.schemaFile)
	if err := removeModels(pkg); err != nil {
		return err
	}
	for name, table := range schema.Tables {
		data := modelgen.GetTableTemplateData(pkg, name, &table)
		data.WithExtendedGen(true)
		if err := write(pkg, name, modelgen.NewTableTemplate(), data); err != nil {
			return err
		}
	}
	for _, v := range db.variants {
		table := nbschema.Extend(schema).Tables[v.table]
		data := modelgen.GetTableTemplateData(pkg, v.table, &table)
		data.WithExtendedGen(true)
		data["StructName"] = modelgen.StructName(v.name)
		data["Enums"] = nil // the table's first model declares them
		if err := write(pkg, v.name, modelgen.NewTableTemplate(), data); err != nil {
			return err
		}
	}
	data := modelgen.GetDBTemplateData(pkg, schema)
	data["Schema"] = string(text) // with all tables
	return write(pkg, "model", modelgen.NewDBTemplate(), data)
}

// selectTables returns the part of a schema that gets models.
func (db database) selectTables(text []byte) (ovsdb.DatabaseSchema, error) {
	var whole ovsdb.DatabaseSchema
	if err := json.Unmarshal(text, &whole); err != nil {
		return whole, err
	}
	selected := ovsdb.DatabaseSchema{Name: whole.Name, Tables: map[string]ovsdb.TableSchema{}}
	for _, name := range db.tables {
		table, ok := whole.Tables[name]
		if !ok {
			return selected, fmt.Errorf("no table %s", name)
		}
		if only, ok := db.onlyColumns[name]; ok {
			maps.DeleteFunc(table.Columns, func(column string, _ *ovsdb.ColumnSchema) bool { return !slices.Contains(only, column) })
		}
		selected.Tables[name] = table
	}
	return selected, nil
}

func write(pkg, name string, tmpl *template.Template, data any) error {
	generator, err := modelgen.NewGenerator()
	if err != nil {
		return err
	}
	return generator.Generate(filepath.Join(pkg, modelgen.FileName(name)), tmpl, data)
}

// removeModels removes generated files, and no others.
func removeModels(dir string) error {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err == nil && strings.HasPrefix(string(text), "// Code generated") {
			err = os.Remove(f)
		}
		if err != nil {
			return err
		}
	}
	return err
}

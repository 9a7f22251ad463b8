// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"cmp"
	"fmt"
	"go/types"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// checkList checks that the checkout's list has every line that the last release's had.
func checkList(t *testing.T, file string, list func(t *testing.T, source string) []string) {
	t.Helper()
	record := func(t *testing.T, source string) []byte {
		return []byte(strings.Join(slices.Sorted(slices.Values(list(t, source))), "\n") + "\n")
	}
	current := list(t, checkout)
	for _, line := range lines(lastInterface(t, file, record)) {
		if !slices.Contains(current, line) {
			t.Errorf("removed or changed: %s", line)
		}
	}
}

func lines(text []byte) []string {
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// TestNADFields checks the JSON names and types of a network configuration.
func TestNADFields(t *testing.T) {
	checkList(t, "nad-fields.txt", func(t *testing.T, source string) []string {
		podnet, err := compile(t, source).Import(module + "podnet")
		must(t, err)
		fields := jsonFields("", podnet.Scope().Lookup("NetConf").Type())
		slices.Sort(fields)
		return slices.Compact(fields)
	})
}

// jsonFields returns "path type" for each leaf of a type's JSON form.
func jsonFields(path string, of types.Type) []string {
	switch of := of.Underlying().(type) {
	case *types.Basic:
		return []string{path + " " + of.Name()}
	case *types.Pointer:
		return jsonFields(path, of.Elem())
	case *types.Slice:
		return jsonFields(path+"[]", of.Elem())
	case *types.Struct:
		var fields []string
		for i := range of.NumFields() {
			field := of.Field(i)
			name, _, _ := strings.Cut(reflect.StructTag(of.Tag(i)).Get("json"), ",")
			switch {
			case field.Embedded() && name == "":
				fields = append(fields, jsonFields(path, field.Type())...)
			case field.Exported() && name != "-":
				fields = append(fields, jsonFields(path+"."+cmp.Or(name, field.Name()), field.Type())...)
			}
		}
		return fields
	}
	return []string{path + " object"}
}

// TestMetricNames checks names and labels. A scrape lacks the metrics that have no sample yet, so it reads
// the table that is generated from the daemons' registry.
func TestMetricNames(t *testing.T) {
	row := regexp.MustCompile("(?m)^\\| `(ovn_dhcp_ipam_\\w+)` \\| ([^|]*) \\|")
	checkList(t, "metrics.txt", func(t *testing.T, source string) []string {
		page := filepath.Join(source, "docs/reference/metrics.md")
		var metrics []string
		for _, match := range row.FindAllSubmatch(readFile(t, page), -1) {
			metrics = append(metrics, fmt.Sprintf("%s{%s}", match[1], match[2]))
		}
		if len(metrics) == 0 {
			t.Fatalf("%s lists no metrics", page)
		}
		return metrics
	})
}

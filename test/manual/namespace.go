// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Namespace is where the examples and the guides have their objects. Most tests have theirs in the namespace default.
const Namespace = "demo"

var (
	examplesNamespace = regexp.MustCompile(`\b` + Namespace + `\b`)
	// defaultNamespace matches the word "default" where a command prints it as a namespace: before a name, as a column, or as an item of a list.
	defaultNamespace = regexp.MustCompile(`(?m)\bdefault(/\S*)?  +|\bdefault[/-]|- default$`)
)

// InDefault moves the objects and commands in a text from Namespace to the namespace default.
func InDefault(text string) string { return examplesNamespace.ReplaceAllString(text, "default") }

// ReadInDefault returns a page or an example, after InDefault. file is a path from the checkout's root, and the test
// must run in a folder directly below test/.
func ReadInDefault(t testing.TB, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", file))
	if err != nil {
		t.Fatal(err)
	}
	return InDefault(string(text))
}

// inExamplesNamespace undoes InDefault in a command's output. A table's columns keep their widths.
func inExamplesNamespace(output string) string {
	return defaultNamespace.ReplaceAllStringFunc(output, func(found string) string {
		moved := strings.Replace(found, "default", Namespace, 1)
		if strings.HasSuffix(found, " ") {
			moved += strings.Repeat(" ", len(found)-len(moved))
		}
		return moved
	})
}

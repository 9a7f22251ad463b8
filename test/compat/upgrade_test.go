// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const upgradeHeading = "## Go programs written for v0.1.0"

// TestUpgradeNotes checks that the notes list each name of v0.1.0 that is gone or has changed, and no other.
// former-api.txtar is what TestGoAPI records of that revision.
func TestUpgradeNotes(t *testing.T) {
	t.Parallel()
	listed := listedNames(t)
	used := map[string]bool{}
	for _, change := range incompatibleChanges(readFile(t, "testdata/0bccf8b/former-api.txtar"), compile(t, checkout)) {
		i := slices.IndexFunc(listed, func(pattern string) bool {
			matches, err := path.Match(pattern, changedName(change))
			must(t, err)
			return matches
		})
		if i < 0 {
			t.Errorf("test/compat/README.md doesn't list %s", change)
			continue
		}
		used[listed[i]] = true
	}
	for _, name := range listed {
		if !used[name] {
			t.Errorf("test/compat/README.md lists %s, which hasn't changed", name)
		}
	}
}

// changedName turns "sbdb: (*View).Run: removed" into "sbdb.View.Run".
func changedName(change string) string {
	parts := strings.SplitN(change, ": ", 3)
	return parts[0] + "." + strings.NewReplacer("(*", "", ")", "").Replace(parts[1])
}

var (
	notesRow = regexp.MustCompile("(?m)^\\| `(\\S+)` \\| (.+) \\| .+ \\|$") // package, names, replacement
	codeSpan = regexp.MustCompile("`([^`]+)`")
)

// listedNames returns the names in the notes' table, each after its package. They may have a wildcard.
func listedNames(t *testing.T) []string {
	t.Helper()
	_, section, found := strings.Cut(string(readFile(t, checkout+"/test/compat/README.md")), upgradeHeading)
	if !found {
		t.Fatalf("test/compat/README.md lacks %q", upgradeHeading)
	}
	section, _, _ = strings.Cut(section, "\n#")
	var names []string
	for _, row := range notesRow.FindAllStringSubmatch(section, -1) {
		for _, name := range codeSpan.FindAllStringSubmatch(row[2], -1) {
			names = append(names, row[1]+"."+name[1])
		}
	}
	return names
}

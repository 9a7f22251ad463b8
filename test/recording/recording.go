// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package recording gives unit tests the stored data that test/compat has recorded of each format.
package recording

import (
	"bytes"
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/tools/txtar"
)

// Commits names the recording of each format, from format 1 on.
var Commits = [...]string{"0bccf8b", "b0298c7", "82dac3d", "85ba8c5a", "1ce64497", "025d0162", "14b56ea7", "5d86734f", "7ca1608a", "a27d11b5"}

// Latest is the number of the last recorded format.
const Latest = len(Commits)

// Values returns the JSON values in those files of a format's recordings whose names match one of the patterns of path.Match.
// The test fails if there is none.
func Values[T any](t testing.TB, format int, patterns ...string) (values []T) {
	t.Helper()
	archives, _ := filepath.Glob(filepath.Join(testdata(t), Commits[format-1], "stored*.txtar")) // The pattern is valid.
	for _, name := range archives {
		archive, err := txtar.ParseFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range archive.Files {
			for decoder := json.NewDecoder(bytes.NewReader(file.Data)); matches(file.Name, patterns) && decoder.More(); {
				var value T
				if err := decoder.Decode(&value); err != nil {
					t.Fatalf("%s: %s: %v", name, file.Name, err)
				}
				values = append(values, value)
			}
		}
	}
	if len(values) == 0 {
		t.Fatalf("the recordings of format %d have nothing in %q", format, patterns)
	}
	return values
}

func matches(name string, patterns []string) bool {
	for _, pattern := range patterns {
		if ok, _ := path.Match(pattern, name); ok { // An invalid pattern matches nothing, which Values reports.
			return true
		}
	}
	return false
}

// testdata returns the folder of the recordings. A test runs in the folder of its package, somewhere below the module's.
func testdata(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		folder := filepath.Join(dir, "test", "compat", "testdata")
		if _, err := os.Stat(folder); err == nil {
			return folder
		}
	}
	t.Fatalf("no folder above the test's has test/compat/testdata: %v", err)
	return ""
}

// LastFormatWith returns the last format whose recordings have a value with a trait, or 0 if there is none. values returns those of one
// format.
func LastFormatWith[T any](values func(format int) []T, hasTrait func(T) bool) int {
	format := Latest
	for format > 0 && !slices.ContainsFunc(values(format), hasTrait) {
		format--
	}
	return format
}

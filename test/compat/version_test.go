// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/util/version"
)

var (
	// releaseRow matches a version and its commit in the table "Find your version".
	releaseRow = regexp.MustCompile(`(?m)^\| (v\d+\.\d+\.\d+) \| ([0-9a-f]{7,}) \|`)
	// ownVersion matches the texts that deploy/set-version.sh changes.
	ownVersion = regexp.MustCompile(`(?m)(?:ovn-dhcp-ipam:v|^appVersion: v|^  tag: v|# or v|sourceVersion = "v|^Versions: +v| pods\), v)(\d+\.\d+\.\d+(?:-[a-z0-9.]+)?)`)
)

// TestVersionFollowsRecordings checks that users can look up each recorded release, and that the checkout calls itself by
// one version, which is later than all of them.
func TestVersionFollowsRecordings(t *testing.T) {
	rows := releaseRow.FindAllStringSubmatch(string(readFile(t, checkout+"/deploy/older-versions.md")), -1)
	var listed []string
	for _, row := range rows {
		listed = append(listed, filepath.Join("testdata", row[2], "stored.txtar"))
	}
	recorded, err := filepath.Glob("testdata/*/stored.txtar")
	must(t, err)
	if slices.Sort(listed); !slices.Equal(listed, recorded) {
		t.Fatalf("the versions in deploy/older-versions.md would have the recordings %v, but there are %v", listed, recorded)
	}
	newest := slices.MaxFunc(rows, func(a, b []string) int {
		order, err := version.MustParseSemantic(a[1]).Compare(b[1])
		must(t, err)
		return order
	})
	if got := findIn(t, "test/cluster/upgrade_test.go", `const lastRelease = "(.*)"`); got != newest[2] {
		t.Errorf("lastRelease in test/cluster/upgrade_test.go = %s, want %s", got, newest[2])
	}

	current := findIn(t, "deploy/chart/Chart.yaml", `(?m)^version: (.*)`)
	// The suffix doesn't count, since v1.0.0-dev must not outlast v1.0.0 either.
	if !version.MustParseGeneric(current).GreaterThan(version.MustParseGeneric(newest[1])) {
		t.Errorf("the chart has the version %s, but %s is released: run deploy/set-version.sh", current, newest[1])
	}
	for _, root := range []string{"Makefile", "README.md", "cmd", "deploy", "docs", "internal/diagnose/commands", "test/cluster", "test/e2e"} {
		must(t, fs.WalkDir(os.DirFS(checkout), root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				checkOwnVersion(t, path, current)
			}
			return err
		}))
	}
}

func checkOwnVersion(t *testing.T, path, want string) {
	for _, match := range ownVersion.FindAllSubmatch(readFile(t, filepath.Join(checkout, path)), -1) {
		if string(match[1]) != want {
			t.Errorf("%s has %q, but the chart's version is %s: run deploy/set-version.sh", path, match[0], want)
		}
	}
}

// findIn returns what the group of a pattern matches in a file of the checkout.
func findIn(t *testing.T, path, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindSubmatch(readFile(t, filepath.Join(checkout, path)))
	if match == nil {
		t.Fatalf("nothing in %s matches %s", path, pattern)
	}
	return string(match[1])
}

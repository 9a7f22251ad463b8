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

	recordings "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/recording"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// ownVersion matches the texts that deploy/set-version.sh changes.
var ownVersion = regexp.MustCompile(`(?m)(?:ovn-dhcp-ipam:v|^appVersion: v|^  tag: v|# or v|sourceVersion = "v|^Versions: +v| pods\), v)(\d+\.\d+\.\d+(?:-[a-z0-9.]+)?)`)

// TestVersionFollowsRecordings checks that each recording has a format, that the last release is recorded, and that the
// checkout calls itself by one version, which is later than that release's.
func TestVersionFollowsRecordings(t *testing.T) {
	var listed []string
	for _, commit := range recordings.Commits {
		listed = append(listed, filepath.Join("testdata", commit, "stored.txtar"))
	}
	recorded, err := filepath.Glob("testdata/*/stored.txtar")
	must(t, err)
	if slices.Sort(listed); !slices.Equal(listed, recorded) {
		t.Errorf("the formats would have the recordings %v, but there are %v", listed, recorded)
	}
	if newest := recordings.Commits[recordings.Latest-1]; newest != testenv.LastRelease {
		t.Errorf("the newest format is that of %s, but the last release is %s", newest, testenv.LastRelease)
	}

	current := findIn(t, "deploy/chart/Chart.yaml", `(?m)^version: (.*)`)
	// The suffix doesn't count, since v1.0.0-dev must not outlast v1.0.0 either.
	if !version.MustParseGeneric(current).GreaterThan(version.MustParseGeneric(testenv.LastReleaseVersion)) {
		t.Errorf("the chart has the version %s, but %s is released: run deploy/set-version.sh", current, testenv.LastReleaseVersion)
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

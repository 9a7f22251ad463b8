// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	recordings "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/recording"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// forEachFormat runs check on the recordings with this file name. With -record, it first writes that of the last release.
func forEachFormat(t *testing.T, file string, record recorder, check func(t *testing.T, commit string, recorded []byte)) {
	t.Helper()
	if *release != "" {
		writeFile(t, recordingPath(testenv.LastRelease, file), record(t, *release))
	}
	for _, commit := range formatsToReplay(t, 1, file) {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			check(t, commit, readFile(t, recordingPath(commit, file)))
		})
	}
}

// formatsToReplay returns the commits, from the format first on, that have a recording with this file name. CI replays only
// the oldest, which needs the most migrations, and the newest, from which users upgrade. "make test-long" replays all.
func formatsToReplay(t *testing.T, first int, file string) []string {
	t.Helper()
	commits := slices.DeleteFunc(slices.Clone(recordings.Commits[first-1:]), func(commit string) bool {
		_, err := os.Stat(recordingPath(commit, file))
		return errors.Is(err, fs.ErrNotExist)
	})
	if !slices.Contains(commits, testenv.LastRelease) {
		t.Fatalf("the last release, %s, has no recording %s", testenv.LastRelease, file)
	}
	if testenv.AllCases(t) {
		return commits
	}
	return slices.Compact([]string{commits[0], testenv.LastRelease})
}

func recordingPath(commit, file string) string { return filepath.Join("testdata", commit, file) }

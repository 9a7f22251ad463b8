// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// LogsEnv is the environment variable with the absolute path of the folder for the logs of failed tests. Without it,
// they go into the user's cache folder.
const LogsEnv = "TEST_LOGS"

// unsafeInPath matches what should not be in a path that somebody pastes into a shell.
var unsafeInPath = regexp.MustCompile(`[^A-Za-z0-9_/-]`)

// LogFolder returns the folder below root for the logs of a test or subtest.
func LogFolder(root, test string) string {
	return filepath.Join(root, unsafeInPath.ReplaceAllString(test, "_"))
}

// KeepLogs does nothing unless the test has failed. Then it copies the files *.log in dir and its subfolders to a
// folder that outlives the test, and logs that folder's path.
func KeepLogs(t testing.TB, dir string) {
	t.Helper()
	if !t.Failed() {
		return
	}
	root, err := logRoot()
	if err != nil {
		t.Errorf("keep the logs of %s: %v", dir, err)
		return
	}
	folder := filepath.Join(LogFolder(root, t.Name()), filepath.Base(dir))
	if err := copyLogs(dir, folder); err != nil {
		t.Errorf("keep the logs of %s: %v", dir, err)
	}
	t.Log(KeptLogs + folder)
}

// KeptLogs precedes the path that KeepLogs logs.
const KeptLogs = "the daemons' logs are in "

func logRoot() (string, error) {
	if root := os.Getenv(LogsEnv); root != "" {
		return root, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("%s is not set: %w", LogsEnv, err)
	}
	return filepath.Join(cache, "ovn-dhcp-ipam", "test-logs"), nil
}

func copyLogs(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, _ fs.DirEntry, err error) error {
		// The daemons still run, and may remove a folder during the walk.
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || filepath.Ext(name) != ".log" {
			return err
		}
		data, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		kept := filepath.Join(to, name)
		if err := os.MkdirAll(filepath.Dir(kept), 0o755); err != nil {
			return err
		}
		return os.WriteFile(kept, data, 0o644)
	})
}

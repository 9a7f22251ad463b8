// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// LogsEnv is the environment variable with the absolute path of a folder, not below /run, in which
// logs outlive their lab, however that ends. A log's usual path is then a link to its file there.
const LogsEnv = "LAB_LOGS"

// openLog opens a log file to append to it.
func openLog(path string) (*os.File, error) {
	if err := keepLog(path); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
}

// keepLog makes a log that doesn't exist yet a link into the folder of LogsEnv, if there is one.
func keepLog(path string) error {
	folder := os.Getenv(LogsEnv)
	if folder == "" {
		return nil
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	kept := filepath.Join(folder, path)
	if err := os.MkdirAll(filepath.Dir(kept), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(kept, nil, 0o644); err != nil {
		return err
	}
	return os.Symlink(kept, path)
}

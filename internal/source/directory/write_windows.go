// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"errors"
	"os"
)

// Only the kubectl plugin runs on Windows, and it only reads the directory.
var errReadOnly = errors.New("writing to an object directory is not supported on Windows")

func replaceFile(string, []byte, os.FileMode) error { return errReadOnly }

func tryLock(*os.File) (bool, error) { return false, errReadOnly }

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// writeFirst writes the first version of a record to its file. A failed write may have left the
// file there. After a power failure, the version can be incomplete.
func writeFirst(path string, version []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := write(f, version); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// writeNext appends a version to a file.
func writeNext(path string, version []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return write(f, version)
}

// WriteFile replaces the contents of a file with data. If it fails, or this process ends meanwhile,
// the file stays as it was. The file may be in the directory of a Store, unless it has the name of
// a record or of a *.corrupt file. It may not survive a power failure.
func WriteFile(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), prefixTemp+"*")
	if err != nil {
		return err
	}
	err = write(f, data)
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

func write(f *os.File, data []byte) error {
	_, err := f.Write(data)
	return errors.Join(err, f.Close())
}

// Lock makes this process the only user of a directory, until it closes the file. It creates the
// directory if necessary.
func Lock(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("state directory %s: another daemon uses it: %w", dir, err), f.Close())
	}
	return f, nil
}

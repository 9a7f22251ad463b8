// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// longestRound is the time between two results of SyncLater after which the disk is taken to hang.
const longestRound = 75 * time.Second

// report passes the result of a round of SyncLater to the list of dependencies.
func (s *Store[T]) report(disk *dependency.Use, err error) {
	if err == nil {
		err = checkWritable(s.dir)
	}
	disk.Report(err)
	disk.Expect(longestRound, fmt.Errorf("%s: the disk doesn't answer", s.dir))
}

// checkWritable returns why a directory would take no new record. It writes only if the kernel gives cause for doubt:
// root may still have room on a full disk.
func checkWritable(dir string) error {
	var room unix.Statfs_t
	isFull := unix.Statfs(dir, &room) == nil && (room.Blocks > 0 && room.Bavail == 0 || room.Files > 0 && room.Ffree == 0)
	if !isFull && unix.Access(dir+"/.", unix.W_OK) == nil {
		return nil
	}
	f, err := os.CreateTemp(dir, prefixTemp+"*")
	if errors.Is(err, fs.ErrNotExist) {
		return os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return err
	}
	return errors.Join(write(f, make([]byte, maxFile)), os.Remove(f.Name()))
}

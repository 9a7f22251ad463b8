// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
)

// diskDir is on a disk, like the real directory of the records. The temporary directory of a
// session is in memory, where writing costs nothing.
const diskDir = "/var/tmp"

// diskSize is the size of the run's filesystem in bytes.
const diskSize = 128 << 20

// newDisk makes a filesystem in a file on the disk and mounts it. Both disappear with this
// process's mount namespace. On the disk's own filesystem, earlier runs would slow this one down:
// when ext4 needs an inode for a new file, it skips each one that was freed in the last minutes.
func newDisk(ctx context.Context) (dir string, err error) {
	image, err := os.CreateTemp(diskDir, "ovn-dhcp-ipam-leases-*.ext4")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, image.Close(), os.Remove(image.Name())) }()
	if err := image.Truncate(diskSize); err != nil {
		return "", err
	}
	if dir, err = os.MkdirTemp("", "disk-"); err != nil {
		return "", err
	}
	for _, args := range [][]string{
		{"mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=0", image.Name()},
		{"mount", "-o", "loop", image.Name(), dir},
	} {
		if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%v: %w: %s", args, err, out)
		}
	}
	return dir, nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
)

// updateFile is like replaceFile for a file that others may delete without the lock. renameio.WriteFile would create such a
// file again, and so bring back a deleted pod. An exchange of two files fails instead, with fs.ErrNotExist.
func updateFile(path string, data []byte) error {
	temporary, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithPermissions(0o644), renameio.WithExistingPermissions())
	if err != nil {
		return err
	}
	defer temporary.Cleanup() // after an exchange, this removes the previous version
	if _, err := temporary.Write(data); err != nil {
		return err
	}
	if err := temporary.Sync(); err != nil {
		return err
	}
	err = unix.Renameat2(unix.AT_FDCWD, temporary.Name(), unix.AT_FDCWD, path, unix.RENAME_EXCHANGE)
	if errors.Is(err, unix.EINVAL) {
		// NFS, on which hosts share a directory, has no exchange. Linux says so only if it has found both files, so the
		// rename misses only a deletion between the two calls. The manual tells users of NFS to take the lock.
		return temporary.CloseAtomicallyReplace()
	}
	return os.NewSyscallError("renameat2", err)
}

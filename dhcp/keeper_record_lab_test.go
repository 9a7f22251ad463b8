// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package dhcp

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestFullFileSystem: on a full or read-only file system, the Keeper starts and keeps its leases,
// but gets none for a new client. It writes the leases down when the file system takes them again.
func TestFullFileSystem(t *testing.T) {
	for name, test := range map[string]struct {
		spoil, mend func(dir string) error
		err         error
	}{
		"full": {
			func(dir string) error {
				full := os.WriteFile(filepath.Join(dir, "full"), make([]byte, 1<<20), 0o600)
				if !errors.Is(full, unix.ENOSPC) {
					return errors.New("there is room left")
				}
				return nil
			},
			func(dir string) error { return os.Remove(filepath.Join(dir, "full")) },
			unix.ENOSPC,
		},
		"read-only": {
			func(dir string) error { return unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, "") },
			func(dir string) error { return unix.Mount("", dir, "", unix.MS_REMOUNT, "") },
			unix.EROFS,
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"); err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := unix.Unmount(dir, 0); err != nil {
					t.Error(err)
				}
			}()
			onStage(t, func(s *stage) {
				s.stop()
				s.dir = filepath.Join(dir, "leases")
				s.start()
				lease := s.acquire("a")
				s.stop()
				if err := errors.Join(os.WriteFile(filepath.Join(s.dir, ".cut-off"), nil, 0o600), test.spoil(dir)); err != nil {
					t.Fatal(err)
				}
				s.start()
				if _, err := s.k.Acquire(s.t.Context(), "b", client()); !errors.Is(err, test.err) {
					t.Errorf("a new client: error %v", err)
				}
				s.took()
				s.until(lease.Acquired.Add(24 * time.Hour))
				if sent := s.took(); len(sent) < 45 || len(sent) > 50 || s.k.records.Unwritten() != 1 {
					t.Errorf("%d messages in a day, %d records in memory alone", len(sent), s.k.records.Unwritten())
				}
				if err := test.mend(dir); err != nil {
					t.Fatal(err)
				}
				want, _ := s.k.Lease("a")
				s.restart()
				if got, ok := s.k.Lease("a"); !ok || !got.Acquired.Equal(want.Acquired) || s.k.Holds("b") {
					t.Errorf("after a restart: %v, want %v", got, want)
				}
			})
		})
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vfio

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// TestUnreadableDescriptorIsAnError has a process whose descriptors can be listed but not
// read, as under a security module. One of them may be the device.
func TestUnreadableDescriptorIsAnError(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("/dev/vfio/41", filepath.Join(dir, "3")); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o400); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(dir, 0o700)
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		var none [2]unix.CapUserData
		if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
			t.Errorf("drop capabilities: %v", err)
		}
		_, err := hasOpen(dir, Device{IOMMUGroup: "41"})
		result <- err
	}()
	if err := <-result; !errors.Is(err, fs.ErrPermission) {
		t.Errorf("hasOpen: %v, want %v", err, fs.ErrPermission)
	}
}

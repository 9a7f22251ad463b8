// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package sampler

import (
	"errors"
	"net"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// TestFullTableFitsSocketLab checks that an older kernel has room for the filter of a table, beside the one that it replaces.
func TestFullTableFitsSocketLab(t *testing.T) {
	runtime.LockOSThread() // for good, so that the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	// Before Linux 6.8 a namespace lacks the setting, and this is its default.
	if err := os.WriteFile("/proc/sys/net/core/optmem_max", []byte("20480"), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	table := MACTable{Own: guestMAC}
	for i := range byte(128) {
		table.Learned = append(table.Learned, net.HardwareAddr{0xfe, 0xff, 0xff, i, 0xff, i}.String())
		if err := ether.AttachFilter(fd, table.filter()); err != nil {
			t.Fatalf("with %d addresses: %v", len(table.Learned), err)
		}
	}
}

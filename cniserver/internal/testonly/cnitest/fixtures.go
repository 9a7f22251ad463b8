// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnitest

import (
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// PassthroughVF returns the vfio.Handoffs of a node whose only device is a virtual function on vfio-pci, with
// driver_override set. folder is the device's directory in sysfs.
func PassthroughVF(t *testing.T, pci string) (devices *vfio.Handoffs, folder string) {
	t.Helper()
	sysfs := t.TempDir()
	folder = filepath.Join(sysfs, "bus/pci/devices", pci)
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.MkdirAll(folder, 0o700))
	for file, text := range map[string]string{"vendor": "0x8086", "device": "0x1889", "modalias": "pci:v00008086d00001889", "driver_override": "vfio-pci"} {
		must(os.WriteFile(filepath.Join(folder, file), []byte(text+"\n"), 0o600))
	}
	must(os.Symlink("../../drivers/vfio-pci", filepath.Join(folder, "driver")))
	must(os.Symlink("../../../kernel/iommu_groups/7", filepath.Join(folder, "iommu_group")))
	must(os.MkdirAll(filepath.Join(sysfs, "proc/1/ns"), 0o700))
	must(os.Symlink("pid:[4026531836]", filepath.Join(sysfs, "proc/1/ns/pid")))
	devices, err := vfio.New(vfio.Config{Sysfs: sysfs, Proc: filepath.Join(sysfs, "proc"), Modules: sysfs, Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	must(err)
	return devices, folder
}

// Lease returns a lease of an address that begins now and lasts an hour.
func Lease(addr string) dhcp.Lease {
	now := time.Now().Round(0).UTC()
	return dhcp.Lease{
		Addr: netip.MustParsePrefix(addr + "/24"), Gateway: netip.MustParseAddr("192.0.2.1"), Server: netip.MustParseAddr("192.0.2.2"),
		HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 7}, ClientID: []byte{1, 2}, Acquired: now, Expires: now.Add(time.Hour),
	}
}

// CmpAddrs makes cmp compare addresses by value, and treat empty slices and maps as equal to nil.
var CmpAddrs = cmp.Options{cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{}), cmpopts.EquateEmpty()}

// NewStore returns an empty store in a temporary directory.
func NewStore(t *testing.T) *state.Store {
	t.Helper()
	records, err := state.Open(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return records
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// TestDeviceIsFoundWithoutParentsInNetlink has the interfaces as Linux 5.10 lists them after a pod's network namespace
// has gone: the virtual function is back on the node, under a name that the kernel has chosen.
func TestDeviceIsFoundWithoutParentsInNetlink(t *testing.T) {
	const pci = "0000:3b:10.2"
	addresses := map[string]string{"pf0": "0000:3b:00.0", "net1": "0000:3b:10.4", "dev7": pci}
	list := func() ([]netlink.Link, error) {
		var links []netlink.Link
		for _, name := range []string{"lo", "pf0", "net1", "dev7"} {
			links = append(links, &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}})
		}
		fillParentDevices(links, func(ifname string) string { return addresses[ifname] })
		return links, nil
	}
	for _, parent := range []string{pci, ""} { // Older versions have recorded no parent on such a kernel.
		link, err := findDeviceLink(&state.Device{PCI: pci, Parent: parent}, list, "net1")
		if err != nil || link == nil || link.Attrs().Name != "dev7" {
			t.Errorf("with the parent %q in the record: got %v and %v, want dev7", parent, link, err)
		}
	}
}

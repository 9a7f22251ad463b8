// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"slices"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A virtual function's interface is found by its parent device, since it has an unknown name when the kernel has moved
// it back from a deleted pod. Netlink names that device only since Linux 5.14. Before that, ethtool does.

// nodeLinks lists the node's interfaces with their parent devices.
func nodeLinks() ([]netlink.Link, error) {
	links, err := netlink.LinkList()
	fillParentDevices(links, busAddress)
	return links, err
}

// links lists the pod's interfaces with their parent devices.
func (p *Netns) links() (links []netlink.Link, err error) {
	err = p.Do(func(ns.NetNS) error {
		links, err = p.LinkList()
		fillParentDevices(links, busAddress)
		return err
	})
	return links, err
}

// fillParentDevices sets the parent devices of hardware interfaces, unless the kernel names such devices itself.
func fillParentDevices(links []netlink.Link, busAddress func(ifname string) string) {
	if slices.ContainsFunc(links, func(link netlink.Link) bool { return link.Attrs().ParentDev != "" }) {
		return
	}
	for _, link := range links {
		if _, hardware := link.(*netlink.Device); hardware {
			link.Attrs().ParentDev = busAddress(link.Attrs().Name)
		}
	}
}

// busAddress returns the address of an interface's device in the calling thread's network namespace, or "" if it has
// none.
func busAddress(ifname string) string {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	driver, err := unix.IoctlGetEthtoolDrvinfo(fd, ifname)
	if err != nil {
		return "" // The interface has no driver, like the loopback.
	}
	return unix.ByteSliceToString(driver.Bus_info[:])
}

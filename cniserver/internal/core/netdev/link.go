// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"errors"
	"fmt"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/linkchange"
)

// FindLink returns the interface with a name, or nil if there is none. byName looks in the right network namespace.
func FindLink(byName func(string) (netlink.Link, error), name string) (netlink.Link, error) {
	link, err := byName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("interface %s: %w", name, err)
	}
	return link, nil
}

// SetUp sets an interface up.
func SetUp(h *netlink.Handle, name string) error {
	link, err := h.LinkByName(name)
	if err == nil {
		err = linkchange.SetUp(h, link)
	}
	if err != nil {
		return fmt.Errorf("set up interface %s: %w", name, err)
	}
	return nil
}

// RaiseMTU sets the MTU of an interface of the node, unless it is larger already.
func RaiseMTU(name string, mtu int) error {
	link, err := netlink.LinkByName(name)
	if err == nil && link.Attrs().MTU < mtu {
		err = netlink.LinkSetMTU(link, mtu)
	}
	if err != nil {
		return fmt.Errorf("set the MTU of interface %s to %d: %w", name, mtu, err)
	}
	return nil
}

// MaxNameLen is the maximum length of an interface name.
const MaxNameLen = 15

// ethtoolValue is the kernel's struct ethtool_value.
type ethtoolValue struct {
	command, data uint32
}

// ethtoolRequest is the kernel's struct ifreq for an ethtoolValue.
type ethtoolRequest struct {
	name  [unix.IFNAMSIZ]byte
	value *ethtoolValue
	_     [16]byte // the rest of the union
}

// DisableChecksumOffload makes the kernel fill in the checksums of what an interface sends, like "ethtool -K NAME tx off".
// Open vSwitch's userspace datapath forwards frames as they are, and the receiver would drop those whose checksums were
// left to a NIC.
//
// github.com/safchain/ethtool isn't used here. Up to v0.7.0 it passes addresses on its stack as integers, so a call fails
// and corrupts memory if the stack moves at that moment.
func DisableChecksumOffload(ifname string) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a socket for ethtool: %w", err)
	}
	defer unix.Close(fd)
	request := ethtoolRequest{value: &ethtoolValue{command: unix.ETHTOOL_STXCSUM, data: 0}}
	copy(request.name[:], ifname)
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request)))
	if errno != 0 {
		return fmt.Errorf("turn off tx checksum offload of %s: %w", ifname, errno)
	}
	return nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ipstack"
)

// Mute keeps the node's IP stack from using an interface on the node: see ipstack.Mute. Call it before the interface
// goes up. It leaves the frames to Open vSwitch, so unlike Isolate it suits the node's end of a pod's interface.
func Mute(ifname string) error {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("interface %s: %w", ifname, err)
	}
	if err := ipstack.Mute(link); err != nil {
		return err
	}
	return disableIPv6(ifname)
}

// disableIPv6 also removes the addresses that an interface has. Without it, a node that forwards IPv6 would report
// the routers' multicast groups there. It does nothing if the kernel has no IPv6, or the sysctls are read-only.
func disableIPv6(ifname string) error {
	err := os.WriteFile(filepath.Join(Sysctls(), "ipv6/conf", ifname, "disable_ipv6"), []byte("1"), 0)
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EROFS) {
		return nil
	}
	return fmt.Errorf("turn off IPv6 on interface %s: %w", ifname, err)
}

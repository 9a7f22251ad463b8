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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ipstack"
)

// DisableIPStack keeps the node's IP stack from using an interface on the node: see ipstack.DisableOnLink. Call it
// before the interface goes up. It leaves the frames to Open vSwitch, so unlike Isolate it suits the node's end of a
// pod's interface.
func DisableIPStack(ifname string) error {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("interface %s: %w", ifname, err)
	}
	if err := ipstack.DisableOnLink(link); err != nil {
		return err
	}
	// Writing 0 to disable_ipv6 of "all" turns IPv6 on again on every interface. Routers must be ignored even then.
	if err := setIPv6(ifname, "accept_ra", "0"); err != nil {
		return err
	}
	// This also removes the interface's addresses. Without it, a node that forwards IPv6 would report the routers'
	// multicast groups there.
	return setIPv6(ifname, "disable_ipv6", "1")
}

// setIPv6 writes an IPv6 sysctl of an interface. It does nothing if the kernel has no IPv6, or the sysctls are read-only.
func setIPv6(ifname, name, value string) error {
	err := os.WriteFile(filepath.Join(Sysctls(), "ipv6/conf", ifname, name), []byte(value), 0)
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EROFS) {
		return nil
	}
	return fmt.Errorf("turn off IPv6 on interface %s: %w", ifname, err)
}

// Sysctls returns the path at which /proc/sys/net can be written. In a container that directory is read-only, so the
// manifests mount the node's.
func Sysctls() string {
	const mounted = "/host/proc/sys/net"
	if _, err := os.Stat(mounted); err == nil {
		return mounted
	}
	return "/proc/sys/net"
}

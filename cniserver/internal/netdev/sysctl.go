// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"os"
	"path/filepath"
)

// Sysctls returns the path at which /proc/sys/net can be written. A container can only read its
// own. The manifests mount the node's for it.
func Sysctls() string {
	const mounted = "/host/proc/sys/net"
	if _, err := os.Stat(mounted); err == nil {
		return mounted
	}
	return "/proc/sys/net"
}

// IgnoreRouters keeps the node from taking addresses and routes from the advertisements on one of its interfaces.
// It does nothing if the kernel has no IPv6, or the daemon may not write the setting.
func IgnoreRouters(ifname string) {
	_ = os.WriteFile(filepath.Join(Sysctls(), "ipv6/conf", ifname, "accept_ra"), []byte("0"), 0)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import "os"

// Sysctls returns the path at which /proc/sys/net can be written. A container can only read its
// own. The manifests mount the node's for it.
func Sysctls() string {
	const mounted = "/host/proc/sys/net"
	if _, err := os.Stat(mounted); err == nil {
		return mounted
	}
	return "/proc/sys/net"
}

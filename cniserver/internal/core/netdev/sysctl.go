// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import "os"

// Sysctls returns the path at which /proc/sys/net can be written. In a container that directory is read-only, so the
// manifests mount the node's.
func Sysctls() string {
	const mounted = "/host/proc/sys/net"
	if _, err := os.Stat(mounted); err == nil {
		return mounted
	}
	return "/proc/sys/net"
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
)

// MissingCapabilities returns the names of the capabilities that this process lacks for attaching
// pods: to create interfaces, to use packet sockets, and to enter network namespaces.
func MissingCapabilities() (missing []string) {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData       // the call writes both, for capabilities 0 to 31 and 32 to 63
	_ = unix.Capget(&header, &data[0]) // after an error, all are missing
	for _, c := range []struct {
		name string
		bit  uint
	}{
		{"CAP_NET_ADMIN", unix.CAP_NET_ADMIN}, {"CAP_NET_RAW", unix.CAP_NET_RAW}, {"CAP_SYS_ADMIN", unix.CAP_SYS_ADMIN},
	} {
		if data[0].Effective&(1<<c.bit) == 0 {
			missing = append(missing, c.name)
		}
	}
	return missing
}

// CheckCapabilities returns an error that names the missing capabilities, if there are any.
func CheckCapabilities(missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	// Error: the node daemon is unprivileged (it lacks …)
	// Remedy: Give the node daemon's container the [required capabilities](../installation/kubernetes.md#the-node-daemon).
	return fmt.Errorf("the node daemon is unprivileged (it lacks %s), and DHCP needs a socket in the pod's network namespace", strings.Join(missing, ", "))
}

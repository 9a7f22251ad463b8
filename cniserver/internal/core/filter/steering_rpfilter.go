// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// needsLooseReversePath reports whether a port is a pod's further interface on its NAD.
func needsLooseReversePath(p state.Port) bool {
	return !p.IsVM() && len(p.Siblings) > 0 && p.Siblings[0].Sequence < p.Sequence
}

// loosenReversePathFilter changes an interface's rp_filter from strict to loose. A pod inherits the setting from its node.
// A strict filter drops all packets for a further interface, because the route to their sender leads through the first.
func loosenReversePathFilter(ifname string) error {
	const strict, loose = "1", "2"
	path := func(name string) string { return filepath.Join(netdev.Sysctls(), "ipv4/conf", name, "rp_filter") }
	for _, name := range []string{"all", ifname} { // the kernel takes the greater value
		value, err := os.ReadFile(path(name))
		if err != nil {
			return err
		}
		if strings.TrimSpace(string(value)) == strict {
			return os.WriteFile(path(ifname), []byte(loose), 0)
		}
	}
	return nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// explainMissingIPv4 adds a hint to the error of an ADD with IPv6 that got no reply from any DHCPv4 server, unless
// the workload has had an IPv4 lease before.
func explainMissingIPv4(a *state.Add, err error) error {
	if !isUnanswered(err) || a.IPv6 == nil || a.Preferred.IsValid() {
		return err
	}
	// Error: if the network has only IPv6, set ipam.ipv4 to off
	// Remedy: If the network has no DHCPv4 server, make the network [IPv6-only](../guides/ipv6.md#ipv6-only-networks).
	return fmt.Errorf("%w (if the network has only IPv6, set ipam.ipv4 to off, or annotate its ClusterUserDefinedNetwork with ovn-dhcp-ipam/ipv4=off)", err)
}

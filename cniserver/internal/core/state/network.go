// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// ExternalLease is a lease that the CNI dhcp plugin's daemon keeps, as in OKEP-6224.
// That daemon renews and releases the lease. This daemon doesn't learn of changes.
type ExternalLease struct {
	// Plugin is the plugin's path. Config and Args are those of its ADD; its DEL gets the same.
	Plugin string          `json:"plugin"`
	Config json.RawMessage `json:"config"`
	Args   string          `json:"args,omitempty"`
	Lease  dhcp.Lease      `json:"lease,omitzero"`
}

// PodMTU returns the smaller of the network's MTU and the lease's, which is 0 if the lease has none.
func PodMTU(network, lease int) int {
	if lease == 0 {
		return network
	}
	return min(network, lease)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
)

// Segment is a network outside of the node: a VLAN of a physical network.
type Segment struct {
	PhysicalNetwork string
	VLAN            int
}

// String describes the segment for messages.
func (s Segment) String() string {
	return fmt.Sprintf("physical network %q, VLAN %d", s.PhysicalNetwork, s.VLAN)
}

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

// Charge returns a context whose frames count against the budget of the attachment's physical network.
func (a Attachment) Charge(ctx context.Context) context.Context {
	return framebudget.For(ctx, a.PhysicalNetwork, a.Namespace)
}

// Segment returns the VLAN and physical network that the attachment is on.
func (a Attachment) Segment() Segment {
	return Segment{PhysicalNetwork: a.PhysicalNetwork, VLAN: a.VLAN}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Segment is a broadcast domain that reaches beyond the node: a VLAN of a physical network, or an overlay.
type Segment struct {
	PhysicalNetwork string
	VLAN            int
	// Overlay is the name of a layer2 network. Its uplink is another segment, so the other fields are zero then.
	Overlay string
}

// SegmentOf returns the segment of a link.
func SegmentOf(link podnet.NIC) Segment {
	if link.Topology == podnet.TopologyLayer2 {
		return Segment{Overlay: link.Network}
	}
	return Segment{PhysicalNetwork: link.PhysicalNetwork, VLAN: link.VLAN}
}

// IsRouted reports whether an OVN router is between the segment and the network outside of OVN. That router relays DHCP
// to each client's own port, and is the only host on the segment besides the cluster's pods.
func (s Segment) IsRouted() bool { return s.Overlay != "" }

// String describes the segment for messages.
func (s Segment) String() string {
	if s.Overlay != "" {
		return fmt.Sprintf("layer2 network %q", s.Overlay)
	}
	return fmt.Sprintf("physical network %q, VLAN %d", s.PhysicalNetwork, s.VLAN)
}

// overlays is the Label of all overlays. No physical network has a colon in its name.
const overlays = "topology:layer2"

// Label returns the segment's physical network for metrics and for the limit on the node's frame rate. All overlays
// share one label: a tenant can choose the names of network and uplink, and the node can check neither.
func (s Segment) Label() string {
	if s.Overlay != "" {
		return overlays
	}
	return s.PhysicalNetwork
}

// Segment returns the segment that the attachment is on.
func (a Attachment) Segment() Segment { return SegmentOf(a.Link()) }

// WithFrameBudget returns a context whose frames count toward the frame rate limit of the attachment's physical network.
func (a Attachment) WithFrameBudget(ctx context.Context) context.Context {
	return framebudget.For(ctx, a.Segment().Label(), a.Namespace)
}

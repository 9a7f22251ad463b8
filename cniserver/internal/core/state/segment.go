// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Segment is a broadcast domain that reaches beyond the node.
type Segment = segment.Segment

// SegmentOf returns the segment of a link.
func SegmentOf(link podnet.NIC) Segment {
	return segment.Of(link.Topology, link.Network, link.PhysicalNetwork, link.VLAN)
}

// Segment returns the segment that the attachment is on.
func (a Attachment) Segment() Segment { return SegmentOf(a.Link()) }

// WithFrameBudget returns a context whose frames count toward the frame rate limit of the attachment's physical network.
func (a Attachment) WithFrameBudget(ctx context.Context) context.Context {
	return framebudget.For(ctx, a.Segment().Label(), a.Namespace)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// IsUsedOutside reports whether another host answers for an address that the node has leased for a VM. It asks from the node's
// own port, and only on a segment with hosts that the controller doesn't know. A switch's answer from an old entry doesn't count.
func (p *Prober) IsUsedOutside(ctx context.Context, a state.Attachment, lease dhcp.Lease) (isUsed bool) {
	if a.Segment().IsRouted() {
		return false
	}
	ctx = a.WithFrameBudget(ctx)
	policy := neigh.GuestCheck
	policy.AcceptsProxy = false
	about := neigh.Probe{Addr: lease.Addr.Addr(), Owner: a.HardwareAddr(), NextHop: lease.NextHop()}
	// A probe that can't be sent counts as unanswered.
	_ = p.withNodePort(ctx, a, func(link *rawlink.Link) error {
		host, err := DetectConflict(ctx, link, about, policy)
		isUsed = host != nil
		return err
	})
	return isUsed
}

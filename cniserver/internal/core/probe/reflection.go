// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// IsReflected reports whether a broadcast comes back to the node's bridge. The bridge then learns the sender on the uplink, so
// the probe is from a MAC address that nothing else needs, and for an address that no host has.
func (p *Prober) IsReflected(ctx context.Context, on state.Segment, patience Patience) (isReflected bool, err error) {
	err = p.WithCapture(ctx, on, []netip.Addr{netip.IPv4Unspecified()}, func(c *Capture) {
		if len(c.taps) != 1 { // Between several uplinks, the spanning tree protocol may block what the taps see.
			return
		}
		own, _ := c.AsStranger(c.taps[0])
		for try := 0; try < patience.Tries && !isReflected; try++ {
			c.Send(ctx, c.AsStranger, Neighbor{Addr: OffLinkSender()}, 0)
			_ = backoff.Sleep(ctx, patience.Wait) // WithCapture reports the end of ctx.
			isReflected = slices.ContainsFunc(c.Recorded(), func(packet ARP) bool {
				return packet.IsAdmitted && packet.VLAN == on.VLAN && packet.SenderMAC == own.String()
			})
		}
	})
	return isReflected, err
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// bottleneckOf returns the device that is too small for an attachment's packets, or nil if none is known to be.
func (c *Collector) bottleneckOf(ctx context.Context, a state.Attachment) *trace.Bottleneck {
	mtu := a.MTU
	if lease, _ := c.leases.Get(a); lease.MTU > 0 {
		mtu = min(mtu, lease.MTU)
	}
	device, overhead, err := c.wayOut(ctx, a.Segment())
	if err != nil || device.MTU == 0 || mtu+overhead <= device.MTU {
		return nil
	}
	return &trace.Bottleneck{Device: device, Overhead: overhead, MTU: mtu}
}

// wayOut returns the device through which a segment's packets leave the node, and how many bytes a tunnel adds to them.
// Of several uplinks it returns the one with the largest MTU, since the segment may not use the others.
func (c *Collector) wayOut(ctx context.Context, on state.Segment) (device trace.Device, overhead int, err error) {
	if on.IsRouted() {
		tunnel, overhead, err := c.vswitch.TunnelMTUBottleneck(ctx)
		return trace.Device(tunnel), overhead, err
	}
	bridge, err := c.vswitch.PhysicalBridge(ctx, on.PhysicalNetwork)
	if err != nil {
		return trace.Device{}, 0, err
	}
	uplinks, err := c.vswitch.Uplinks(ctx, bridge)
	for _, uplink := range uplinks {
		if !uplink.Down && uplink.MTU > device.MTU {
			device = trace.Device(uplink)
		}
	}
	return device, 0, err
}

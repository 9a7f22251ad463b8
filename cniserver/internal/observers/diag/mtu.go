// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// bottleneckOf returns the device that is too small for an attachment's packets, or nil if none is known to be.
func (c *Collector) bottleneckOf(ctx context.Context, a state.Attachment) *evidence.Bottleneck {
	mtu := a.MTU
	if lease, _ := c.leases.Get(a); lease.MTU > 0 {
		mtu = min(mtu, lease.MTU)
	}
	device, overhead, err := c.vswitch.WayOut(ctx, a.Segment())
	if err != nil || device.Down || device.MTU == 0 || mtu+overhead <= device.MTU {
		return nil
	}
	return &evidence.Bottleneck{Device: evidence.Device(device), Overhead: overhead, MTU: mtu}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/trace"
)

// uplink returns what the southbound database has about the uplink that a question names; nil if it names none.
func (c *Controller) uplink(ctx context.Context, q trace.Question) *trace.Uplink {
	if q.Overlay == nil || c.sb == nil {
		return nil
	}
	port := topology.Layer2(q.Overlay.Network).RouterToUplink()
	gateways, err := c.sb.Gateways(ctx, port)
	if err != nil {
		return &trace.Uplink{Error: err.Error()}
	}
	mac, err := c.sb.Neighbor(ctx, port, q.Overlay.Hop)
	if err != nil {
		return &trace.Uplink{Error: err.Error()}
	}
	out := &trace.Uplink{HopMAC: mac}
	for _, g := range gateways {
		out.Gateways = append(out.Gateways, trace.GatewayNode{Name: cmp.Or(g.Hostname, g.Chassis), Active: g.Active, PhysicalNetworks: g.PhysicalNetworks})
	}
	return out
}

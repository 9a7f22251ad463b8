// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"context"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// uplink returns what the southbound database has about the uplink that a question names; nil if it names none.
func (c *Controller) uplink(ctx context.Context, q evidence.Question) *evidence.Uplink {
	if q.Overlay == nil || c.sb == nil {
		return nil
	}
	port := topology.Layer2(q.Overlay.Network).RouterToUplink()
	gateways, err := c.sb.Gateways(ctx, port)
	if err != nil {
		return &evidence.Uplink{Error: err.Error()}
	}
	mac, err := c.sb.Neighbor(ctx, port, q.Overlay.Hop)
	if err != nil {
		return &evidence.Uplink{Error: err.Error()}
	}
	return &evidence.Uplink{HopMAC: mac, Gateways: gatewayNodes(gateways)}
}

// gatewayNodes returns the nodes of gateway chassis, in their order. A node that was reinstalled has two chassis until
// somebody deletes the previous one. Its active chassis stands for it, or else its first.
func gatewayNodes(gateways []sbdb.Gateway) []evidence.GatewayNode {
	var nodes []evidence.GatewayNode
	for _, g := range gateways {
		node := evidence.GatewayNode{Name: cmp.Or(g.Hostname, g.Chassis), Active: g.Active, PhysicalNetworks: g.PhysicalNetworks}
		i := slices.IndexFunc(nodes, func(other evidence.GatewayNode) bool { return other.Name == node.Name })
		if i < 0 {
			nodes = append(nodes, node)
		} else if node.Active {
			nodes[i] = node
		}
	}
	return nodes
}

// withZones adds the gateway nodes of other zones, which the southbound database doesn't list. Both arguments may be nil.
func withZones(uplink *evidence.Uplink, zones *evidence.Zones) *evidence.Uplink {
	if uplink == nil || zones == nil {
		return uplink
	}
	merged := *uplink
	merged.Gateways = slices.Clone(zones.Gateways)
	for i, g := range merged.Gateways {
		switch {
		case !g.Active:
		case g.Name != zones.Own:
			merged.RouterNode = g.Name
		case len(uplink.Gateways) == 0:
			merged.Gateways[i].Active = false
		default:
			merged.Gateways[i] = uplink.Gateways[0]
		}
	}
	return &merged
}

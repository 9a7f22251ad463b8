// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"net"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
)

// NodeAccess is the node's own connection to a layer 2 segment (a VLAN or an overlay) and its DHCP server, independent
// of any pod.
type NodeAccess interface {
	// Check returns an error if the node's configuration lacks something for attachments on the VLAN or overlay, such
	// as a bridge mapping.
	Check(ctx context.Context) error
	// WithLink calls do with a link to the VLAN or overlay. On a VLAN the link has the MAC address own, but on an
	// overlay it has a fixed one, so do must use the link's. Calls with one MAC address wait for each other.
	WithLink(ctx context.Context, own net.HardwareAddr, do func(*dhcp.Link) error) error
	// Release releases a client's lease through a link to the VLAN or overlay, as dhcp.ReleaseUnlessTaken does.
	Release(ctx context.Context, own net.HardwareAddr, lease dhcp.Lease, successors func() (dhcp.Successors, error)) error
}

// NodeAccessTo returns the node's own connection to a VLAN or an overlay.
func (v *Switch) NodeAccessTo(on state.Segment) NodeAccess {
	if on.Overlay == "" {
		return localnetAccess{v: v, on: on}
	}
	network := topology.Layer2(on.Overlay)
	return overlayAccess{v: v, logical: network.NodePort(v.node), mac: network.NodePortMAC(v.node)}
}

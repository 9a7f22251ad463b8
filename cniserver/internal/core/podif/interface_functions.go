// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// These methods offer the package's functions to callers that also run in a simulation, which has another type in place of Interfaces.

// OpenLink calls dhcp.OpenLink.
func (*Interfaces) OpenLink(netns, ifname string) (*dhcp.Link, error) {
	return dhcp.OpenLink(netns, ifname)
}

// Configure applies an ADD's lease to the pod's interface until end, and returns the results of Netns.RoutesFor.
func (*Interfaces) Configure(a *state.Add, netns *Netns, end time.Time) (routes []dhcp.Route, omitted []string, err error) {
	routes, omitted, err = netns.RoutesFor(a.Attachment, a.Lease)
	if err != nil {
		return nil, nil, err
	}
	return routes, omitted, netns.Configure(&a.Attachment, a.Lease, end, routes)
}

// SetNeighbor calls Netns.SetNeighbor for an ADD's interface.
func (*Interfaces) SetNeighbor(a *state.Add, netns *Netns, addr netip.Addr, hw net.HardwareAddr) error {
	return netns.SetNeighbor(a.IfName, addr, hw)
}

// CopyDHCPReplies calls the function of the same name.
func (*Interfaces) CopyDHCPReplies(a state.Attachment, others map[string]state.Attachment) (stop func(), err error) {
	return CopyDHCPReplies(a, others)
}

// Reconfigure calls the function of the same name.
func (*Interfaces) Reconfigure(a state.Attachment, old, now dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) (routes []dhcp.Route, omitted []string, err error) {
	return Reconfigure(a, old, now, end, save)
}

// RestoreAddress calls the function of the same name.
func (*Interfaces) RestoreAddress(a state.Attachment, lease dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) (restored bool, err error) {
	return RestoreAddress(a, lease, end, save)
}

// SetLifetime calls the function of the same name.
func (*Interfaces) SetLifetime(a state.Attachment, addr netip.Prefix, end time.Time) error {
	return SetLifetime(a, addr, end)
}

// SaveRoutes calls the function of the same name.
func (*Interfaces) SaveRoutes(a state.Attachment, lease dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) error {
	return SaveRoutes(a, lease, end, save)
}

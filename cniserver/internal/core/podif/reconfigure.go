// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// Reconfigure replaces one lease by another on the pod's interface, and keeps what later plugins have set up. now is
// the zero Lease if the old one has ended. It returns the new lease's routes, and its omitted routes if they differ
// from the old lease's. save stores the attachment's Snapshot.
func Reconfigure(a state.Attachment, old, now dhcp.Lease, save func(*ifconfig.Snapshot) error) (routes []dhcp.Route, omitted []string, err error) {
	netns, err := OpenNetns(a.Netns)
	if err != nil {
		return nil, nil, err
	}
	defer netns.Close()
	link, err := netns.LinkByName(a.IfName)
	if err != nil {
		return nil, nil, fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	kept, err := netns.otherRoutes(a.IfName)
	if err != nil {
		return nil, nil, err
	}
	before, omittedBefore := podRoutes(&old, a.DefaultRoute, kept)
	routes, omitted = podRoutes(&now, a.DefaultRoute, kept)
	if err := netns.leasedInterface(a, link, save).Change(leaseSettings(a, old, before), leaseSettings(a, now, routes)); err != nil {
		return nil, nil, fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	if slices.Equal(omitted, omittedBefore) {
		omitted = nil
	}
	return routes, omitted, nil
}

// RestoreAddress puts a lease's address back on the pod's interface if it is missing, with the routes that the
// interface had at the last call. save stores the attachment's Snapshot.
func RestoreAddress(a state.Attachment, lease dhcp.Lease, save func(*ifconfig.Snapshot) error) (restored bool, err error) {
	netns, err := OpenNetns(a.Netns)
	if IsNetnsGone(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer netns.Close()
	link, err := netdev.FindLink(netns.LinkByName, a.IfName)
	if err != nil || link == nil {
		return false, err
	}
	routes, _, err := netns.RoutesFor(a, lease)
	if err != nil {
		return false, err
	}
	restored, err = netns.leasedInterface(a, link, save).Refresh(leaseSettings(a, lease, routes))
	if err != nil {
		return false, fmt.Errorf("interface %s: %w", a.IfName, err)
	}
	return restored, nil
}

func (p *Netns) leasedInterface(a state.Attachment, link netlink.Link, save func(*ifconfig.Snapshot) error) *ifconfig.Interface {
	policy := ifconfig.Policy{Metric: a.RouteMetric, Protocol: unix.RTPROT_DHCP}
	return &ifconfig.Interface{Handle: p.Handle, Link: link, Policy: policy, Saved: a.Snapshot, Save: save}
}

// leaseSettings returns what a lease puts on an attachment's interface.
func leaseSettings(a state.Attachment, lease dhcp.Lease, routes []dhcp.Route) ifconfig.Lease {
	return ifconfig.Lease{Addr: lease.Addr, Gateway: lease.Gateway, Routes: ifconfig.LeaseRoutes(routes), MTU: state.PodMTU(a.MTU, lease.MTU)}
}

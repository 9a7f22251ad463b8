// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ifconfig"
)

// EndOf returns when a lease ends by the clock of this process, given the time of the lease's own clock. It returns the zero Time
// for an infinite lease, a static address, and a lease of the CNI dhcp plugin, whose renewals the node doesn't see.
func EndOf(lease dhcp.Lease, now time.Time) time.Time { return ifconfig.EndOf(now, lease.Expires) }

// SetLifetime makes a leased address of either family last until end, if the pod's interface has it.
func SetLifetime(a state.Attachment, addr netip.Prefix, end time.Time) error {
	return withLink(a, func(p *Netns, link netlink.Link) error {
		return ifconfig.SetLifetime(p.fd(), p.Handle, link, addr, end)
	})
}

// SaveRoutes stores the routes that the kernel removes when a lease's address expires. save stores the attachment's Snapshot.
func SaveRoutes(a state.Attachment, lease dhcp.Lease, end time.Time, save func(*ifconfig.Snapshot) error) error {
	return withLink(a, func(p *Netns, link netlink.Link) error {
		routes, _, err := p.RoutesFor(a, lease)
		if err != nil {
			return err
		}
		return p.leasedInterface(a, link, end, save).SaveRoutes(leaseSettings(a, lease, routes))
	})
}

// withLink calls do with an attachment's interface in the pod. It is no error if that is gone.
func withLink(a state.Attachment, do func(*Netns, netlink.Link) error) error {
	return WithNetns(a, func(p *Netns) error {
		link, err := netdev.FindLink(p.LinkByName, a.IfName)
		if link == nil || err != nil {
			return err
		}
		return do(p, link)
	})
}

func (p *Netns) fd() netns.NsHandle { return netns.NsHandle(p.Fd()) }

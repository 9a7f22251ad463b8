// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// This file handles a lease whose address another host already has. Package newaddress decides about such a lease.

// HasNewLease reports whether a server has just granted the ADD an IPv4 lease that no running guest depends on.
func HasNewLease(a *state.Add) bool {
	return a.LeasesIPv4() && !a.Offline && !a.IsMigrationTarget()
}

// MayDecline reports whether the ADD can decline its lease and take another address.
func MayDecline(a *state.Add) bool {
	return HasNewLease(a) && a.AddressKind() != state.PodExternalDHCP && !a.RequiredAddr.IsValid()
}

// Decline tells the server through a link that the address of the ADD's lease is in use. The lease then needs no RELEASE.
func (m *Manager) Decline(ctx context.Context, a *state.Add, link *dhcp.Link) error {
	return m.keeper.DeclineLease(ctx, a.Key(), link, a.Lease)
}

// MayDeclineAfterAdd reports whether a pod, or a VM whose port the node watches, can change to another address after its ADD.
func MayDeclineAfterAdd(a state.Attachment) bool {
	return (a.AddressKind() == state.PodDHCP || a.IsVM() && a.LeasesIPv4() && !a.HasVF()) && !a.RequiredAddr.IsValid()
}

// Replace gets a VM another lease after its ADD, in place of a declined one. It asks from the node's own port, because the
// watcher would mistake the exchange for the guest's. The caller holds the attachment's lock.
func (m *Manager) Replace(ctx context.Context, a state.Attachment, declined dhcp.Lease) (dhcp.Lease, error) {
	if a.OVNAnswersGuest() {
		cfg, err := clientFromRecord(a, declined.HostName)
		if err != nil {
			return dhcp.Lease{}, err
		}
		err = m.Reacquire(ctx, a, cfg)
		lease, _ := m.Get(a)
		return lease, err
	}
	cfg := adaptToSegment(a, clientWithIdentity(a.HardwareAddr(), declined.GuestIdentity))
	client := dhcp.Client{Netns: a.Netns, IfName: a.IfName, Guest: true, Config: cfg}
	if cfg.OVNRelay { // OVN's relay sends every answer to the guest's MAC address.
		link, err := podif.OpenPodEnd(a)
		if err != nil {
			return dhcp.Lease{}, err
		}
		defer link.Close()
		client.Replies = link
	}
	lease, err := m.keeper.Discover(ctx, a.Key(), client)
	lease.GuestIdentity = declined.GuestIdentity
	return lease, err
}

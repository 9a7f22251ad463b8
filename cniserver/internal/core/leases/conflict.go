// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// This file handles a lease whose address another port already has. A DHCP server grants such leases after it has lost
// its database.

// hasNewLease reports whether a server has just granted the ADD an IPv4 lease that no running guest depends on.
func hasNewLease(a *state.Add) bool {
	return a.LeasesIPv4() && !a.Offline && !a.IsMigrationTarget()
}

// conflictProbe returns how an ADD probes for its leased address, or false if it doesn't. A VM needs no probe if the node can
// still replace the lease when the controller rejects it.
func conflictProbe(a *state.Add) (policy neigh.Policy, ok bool) {
	switch {
	case !hasNewLease(a):
		return policy, false
	case !a.IsVM():
		return neigh.QuickCheck, true
	case a.WatchesPort() && MayDeclineAfterAdd(a.Attachment):
		return policy, false
	}
	return neigh.GuestCheck, true
}

// ProbeGuestAddress sets a.GuestAddressInUse for a VM. It must run before the node starts to watch the
// guest's port, because the watcher would mistake the probe for one of the guest's frames.
func (m *Manager) ProbeGuestAddress(ctx context.Context, a *state.Add) error {
	a.GuestAddressInUse = a.IsVM() && m.IsAddressInUse(ctx, a)
	return nil
}

// IsAddressInUse reports whether another host answers an ARP probe for the ADD's leased address. That doesn't prove a
// conflict, because OVN also answers for a port that is about to lose the address. Only the controller can decide.
func (m *Manager) IsAddressInUse(ctx context.Context, a *state.Add) (inUse bool) {
	policy, ok := conflictProbe(a)
	if !ok {
		return false
	}
	err := m.interfaces.WithLink(ctx, a, func(link *dhcp.Link) error {
		about := neigh.Probe{Addr: a.Lease.Addr.Addr(), Owner: a.Lease.HardwareAddr, NextHop: a.Lease.NextHop()}
		host, err := probe.DetectConflict(ctx, (*rawlink.Link)(link), about, policy)
		inUse = host != nil
		return err
	})
	if err != nil {
		m.log.Debug("can't probe a leased address", "pod", a.Namespace+"/"+a.Pod, "address", a.Lease.Addr, "err", err)
	}
	return inUse
}

// MayDecline reports whether the ADD can decline its lease and take another address.
func (m *Manager) MayDecline(a *state.Add) bool {
	return hasNewLease(a) && a.AddressKind() != state.PodExternalDHCP && !a.RequiredAddr.IsValid()
}

// Decline tells the server that the address of the ADD's lease is in use. The lease then needs no RELEASE.
func (m *Manager) Decline(ctx context.Context, a *state.Add) error {
	decline := func(link *dhcp.Link) error { return m.keeper.DeclineLease(ctx, a.Key(), link, a.Lease) }
	if a.OVNAnswersGuest() {
		// OVN doesn't forward DHCP messages from the pod's port to the server.
		return m.interfaces.WithNodeLink(ctx, a, decline)
	}
	return m.interfaces.WithLink(ctx, a, decline)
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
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

// ProbeGuestAddress sets a.GuestAddressInUse and a.OnlyProxyAnswered for a VM. It must run before the node starts to watch the
// guest's port, because the watcher would mistake the probe for one of the guest's frames.
func (m *Manager) ProbeGuestAddress(ctx context.Context, a *state.Add) error {
	a.GuestAddressInUse = a.IsVM() && m.IsAddressInUse(ctx, a)
	if a.GuestAddressInUse && !a.GuestSetsIPv4() { // Other guests' addresses are announced when they have confirmed them.
		inUse, err := m.probeLease(ctx, a, neigh.NewLease4)
		a.OnlyProxyAnswered = !inUse && err == nil
	}
	return nil
}

// IsAddressInUse reports whether another host answers an ARP probe for the ADD's leased address. That doesn't prove a
// conflict, because OVN also answers for a port that is about to lose the address. Only the controller can decide.
func (m *Manager) IsAddressInUse(ctx context.Context, a *state.Add) bool {
	if !hasNewLease(a) {
		return false
	}
	policy := neigh.QuickCheck
	if a.IsVM() {
		policy = neigh.GuestCheck
	}
	inUse, err := m.probeLease(ctx, a, policy)
	if err != nil {
		m.log.Debug("can't probe a leased address", "pod", a.Namespace+"/"+a.Pod, "address", a.Lease.Addr, "err", err)
	}
	return inUse
}

func (m *Manager) probeLease(ctx context.Context, a *state.Add, policy neigh.Policy) (inUse bool, err error) {
	err = m.interfaces.WithLink(ctx, a, func(link *dhcp.Link) error {
		about := neigh.Probe{Addr: a.Lease.Addr.Addr(), Owner: a.Lease.HardwareAddr, NextHop: a.Lease.NextHop()}
		host, err := probe.DetectConflict(ctx, (*rawlink.Link)(link), about, policy)
		inUse = host != nil
		return err
	})
	return inUse, err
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

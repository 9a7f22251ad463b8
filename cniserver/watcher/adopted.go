// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A guest that has adopted an address needs no lease. The controller adds that address to the port, so State only has
// to know that there is one. The port is then bound whenever the guest isn't asking a DHCP server.

// onAdopted records whether the guest has an adopted address. A port that was bound only for that address opens again.
func (n *stateTransition) onAdopted(has bool) {
	n.HasAdopted = has
	if !has && n.Phase == podnet.StateBound && !n.Lease.Addr.IsValid() {
		n.allowAnyAddress()
	}
}

// adoptedBindTime returns when the port is to be bound for an adopted address, or the zero Time if that never happens.
func (s State) adoptedBindTime() time.Time {
	mayHaveRenewed := s.Unseen && s.Void
	if !s.HasAdopted || s.Phase == podnet.StateBound || mayHaveRenewed {
		return time.Time{}
	}
	return s.StartedOver.Add(exchangeTime)
}

// bindToAdopted binds the port of a guest with an adopted address, and drops a lease that the guest hasn't taken.
func (n *stateTransition) bindToAdopted() {
	at := n.adoptedBindTime()
	if at.IsZero() || n.now.Before(at) {
		return
	}
	if n.Probe.Addr.IsValid() {
		unused := n.Probe
		n.effects.Unused = &unused
		n.Probe = dhcp.Lease{}
	}
	if !n.Confirmed && (!n.Void || !n.Renewal.Pending) { // The caller finds out whether a released address is still in use.
		n.dropLease()
	}
	n.Phase = podnet.StateBound
	n.Overdue = false
	n.Source = netip.Addr{}
}

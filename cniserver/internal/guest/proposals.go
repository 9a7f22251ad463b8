// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The functions in this file return the end of an Event's message: the NetworkGrant that would allow what the guest has
// tried, or "" if none would.

// proposeFor is for an Event of the watcher, which knows neither the network nor the namespace.
func (p *guestPort) proposeFor(event watcher.Event) string {
	claimed := p.state.Claim.Addr
	switch {
	case event.Reason == watcher.ReasonClaimDropped && p.state.Lease.Addr.Contains(claimed):
		return p.proposeAdoption(claimed)
	case event.Reason == watcher.ReasonPortOpen && claimed.IsValid():
		return p.proposeAdoption(claimed)
	}
	return ""
}

// proposeStation makes room for one more station.
func (p *guestPort) proposeStation() string {
	a := p.record
	if !a.IsVM() || a.HasVF() || a.Segment().IsRouted() || a.MaxStations() >= podnet.MaxStations {
		return ""
	}
	wanted := podnet.Privileges{Stations: a.MaxStations() + 1}
	return "; " + granttext.Proposal{Network: p.record.Network, Namespace: p.record.Namespace, Privileges: wanted}.Advice()
}

func (p *guestPort) proposeAdoption(addr netip.Addr) string {
	lease := p.state.Lease
	if p.adoption == nil || p.isLeased(addr) || addr == lease.Gateway || addr == lease.Server {
		return ""
	}
	proposal, ok := granttext.ForAdoption(p.record.Network, p.record.Namespace, addr, lease.Addr, p.adoption.Offer())
	if !ok {
		return ""
	}
	return "; " + proposal.Advice()
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A lease is provisional while the node knows that only the ADD has held it. That takes an unbroken watch, so it is not
// stored: after a restart of the daemon, every lease may be the guest's.

// HasProvisionalLease reports whether a DEL is to release the lease that an attachment's ADD got for a guest.
func (g *Tracker) HasProvisionalLease(key string) (has bool) {
	// Unlike the standing, Confirmed also covers a guest for which the node has already given the lease up (guestlease.LeftToGuest).
	g.ports.update(key, func(p *guestPort, _ time.Time) { has = p.provisional.IsValid() && !p.state.Confirmed })
	return has
}

// mayShowUse reports whether a guest may have used the lease of an address, judging by an observation.
func mayShowUse(seen watcher.Sighting, leased netip.Addr) bool {
	switch seen := seen.(type) {
	case watcher.ARP:
		return seen.Sender == leased
	case watcher.Neighbor, watcher.Taken, watcher.RARP:
		return false
	}
	return true
}

// correctProvisional rewrites an entry that wrongly calls its lease provisional, so that the controller stores the lease.
func (p *guestPort) correctProvisional(e podnet.Entry) {
	if e.DHCP.Provisional && e.DHCP.State == podnet.StateOpen && !p.provisional.IsValid() && !p.awaited {
		p.plan(portTask{publish: true})
	}
}

// noteLateUse notices a guest that first uses the ADD's address after that lease has expired. A guest with a static configuration
// may have waited in its firmware or installer for that long.
func (p *guestPort) noteLateUse(now time.Time, seen watcher.Sighting) {
	arp, ok := seen.(watcher.ARP)
	lease := p.record.Discovered
	if ok && lease != nil && arp.Sender == lease.Addr.Addr() && duetime.IsDue(now, lease.Expires) && lease.GuestIdentity != "" {
		p.applySighting(now, guestlease.LateUse{Probed: watcher.Probed{Lease: *lease}})
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// A guest with rp_filter=1 or arp_filter=1 answers ARP for all its addresses on the NIC with the best route, and on a switch
// its neighbors then send there. Here they send to an address's owner, which therefore needs a detour through that NIC
// (podif/steering_detour.go). OVN may answer ARP in the guest's place, so the node has to ask the guest by itself.

// A NIC is checked at growing intervals, which begin anew whenever the guest may have changed its routes.
const firstDetourInterval, longestDetourInterval = time.Second, time.Minute

// detourChecks is the part of a guestPort that says when to check whether the NIC needs a detour.
type detourChecks struct {
	// addr is the address that the checks ask for.
	addr    netip.Prefix
	running bool
	// ended is when the last check ended, and unchanged counts the checks since the last change.
	ended     time.Time
	unchanged int
}

// advanceDetour starts the check of a NIC with siblings, if it is due.
func (g *guestPorts) advanceDetour(p *guestPort, now time.Time) time.Time {
	checks := &p.detour
	a, _ := g.attachments.Get(p.key)
	if p.awaited || checks.running || a.Watched == nil || a.IsPassthrough() || len(g.attachments.Siblings(a)) == 0 {
		return time.Time{}
	}
	addr := addressForDetour(a.CurrentAddresses(g.leaseOf).OfMAC(a.MAC))
	if addr != checks.addr {
		checks.addr = addr
		g.restartDetourChecks(p)
	}
	if due := checks.ended.Add(backoff.Delay(firstDetourInterval, longestDetourInterval, checks.unchanged)); now.Before(due) {
		return due
	}
	checks.running = true
	checks.unchanged++
	g.start(p, func(ctx context.Context, a state.Attachment) {
		changed := addr.IsValid() && g.runner.updateDetour(ctx, a, addr)
		g.finish(p, func(now time.Time) {
			checks.running = false
			checks.ended = now
			if changed {
				g.restartDetourChecks(p)
			}
		})
	})
	return time.Time{}
}

// restartDetourChecks returns to the shortest interval for a NIC and its siblings. The caller holds g.mu.
func (g *guestPorts) restartDetourChecks(p *guestPort) {
	p.detour.unchanged = 0
	for _, sibling := range g.attachments.Siblings(p.record) {
		if other := g.ports[sibling.Key()]; other != nil {
			other.detour.unchanged = 0
			g.queue.Add(other.key)
		}
	}
}

// configuresAddress reports whether a sighting is typical of a guest that brings a NIC up.
func configuresAddress(seen watcher.Sighting) bool {
	switch seen := seen.(type) {
	case watcher.Request:
		return true
	case watcher.ARP:
		return seen.Gratuitous
	}
	return false
}

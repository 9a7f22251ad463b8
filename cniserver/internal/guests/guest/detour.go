// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
)

// A guest with rp_filter=1 or arp_filter=1 answers ARP for all its addresses on the NIC with the best route, and on a switch
// its neighbors then send there. Here they send to an address's owner, which therefore needs a detour through that NIC
// (filter/steering.go). OVN may answer ARP in the guest's place, so the node has to ask the guest by itself.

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

// An ARP probe passes every reverse path filter, so the question needs a sender in the guest's subnet. If the guest is silent
// for probe.OnLinkSender, the second choice is the gateway with its true MAC address.

// addressForDetour returns the address that decides about a NIC's detour, or the zero Prefix if it has none.
func addressForDetour(ofNIC portaddr.List) netip.Prefix {
	for _, a := range ofNIC.Own().IPv4() {
		if _, ok := probe.OnLinkSender(a.Prefix); ok && a.Phase == portaddr.Confirmed {
			return a.Prefix
		}
	}
	return netip.Prefix{}
}

// updateDetour records on which NIC a guest accepts packets for an owner's address, and reports whether that has changed. The
// pod's rules follow the record. A silent guest keeps its detour, since it may be paused.
func (g *Tracker) updateDetour(ctx context.Context, owner state.Attachment, addr netip.Prefix) (changed bool) {
	siblings := g.attachments.Siblings(owner)
	q := detourQuestion{prober: g.prober, owner: owner, addr: addr, senderIP: addr.Masked().Addr(), senderMAC: podif.HostMAC(owner.ContainerID, owner.IfName)}
	detour, answered := q.findDetour(ctx, siblings)
	// The gateway is asked from the guest's MAC address, which would take the traffic of a guest that now runs elsewhere.
	if !answered && q.ownerAnswersProbe(ctx) {
		q.senderIP = g.gatewayFor(owner, addr.Addr())
		q.senderMAC = g.resolveNeighbor(ctx, owner, q.senderIP)
		if q.senderMAC != nil {
			detour, answered = q.findDetour(ctx, siblings)
		}
	}
	if !answered || owner.Watched == nil || detour == owner.Watched.Detour {
		return false
	}
	if err := g.recordDetour(ctx, owner.Key(), detour); err != nil {
		g.log.Warn("can't record on which NIC a guest accepts its packets; will retry", "key", owner.Key(), "err", err)
	}
	return true
}

func (g *Tracker) recordDetour(ctx context.Context, key string, detour state.Detour) error {
	return g.attachments.WithLock(ctx, key, state.WorkTimeout, func(ctx context.Context, a state.Attachment) error {
		if ctx.Err() != nil || a.State != state.Live || a.Watched == nil {
			return nil // the record may be that of a new ADD by now
		}
		watched := *a.Watched
		watched.Detour = detour
		a.Watched = &watched
		g.keepRecord(a)
		g.log.Info("a guest accepts a NIC's packets on another interface than before", "key", key, "detour", detour)
		return nil
	})
}

// detourQuestion is an ARP request for an owner's address, as a neighbor would send it.
type detourQuestion struct {
	prober    *probe.Prober
	owner     state.Attachment
	addr      netip.Prefix
	senderIP  netip.Addr
	senderMAC net.HardwareAddr
}

// findDetour returns the value for state.GuestPort.Detour. answered is false if the guest is silent on all NICs.
func (q detourQuestion) findDetour(ctx context.Context, siblings []state.Attachment) (detour state.Detour, answered bool) {
	if q.isAnsweredOn(ctx, q.owner) {
		return state.Detour{}, true
	}
	for _, sibling := range siblings {
		if !q.isAnsweredOn(ctx, sibling) {
			continue
		}
		// The guest may have just resumed. And if the owner doesn't even answer a probe, the address has moved (sharing.go).
		if q.isAnsweredOn(ctx, q.owner) || !q.ownerAnswersProbe(ctx) {
			return state.Detour{}, true
		}
		return state.Detour{IfName: sibling.IfName, Subnet: q.addr.Masked(), OnLinkOnly: q.fromOffLink().isAnsweredOn(ctx, q.owner)}, true
	}
	return state.Detour{}, false
}

// fromOffLink returns the question with a sender that the guest reaches by its default route.
func (q detourQuestion) fromOffLink() detourQuestion {
	q.senderIP = probe.OffLinkSender()
	q.senderMAC = podif.HostMAC(q.owner.ContainerID, q.owner.IfName)
	return q
}

// isAnsweredOn reports whether the guest can be asked on a NIC, and answers.
func (q detourQuestion) isAnsweredOn(ctx context.Context, nic state.Attachment) bool {
	path := probe.Path{Interface: nic.HostIfName, SenderIP: q.senderIP, SenderMAC: q.senderMAC}
	if q.owner.HasDetourThrough(nic) {
		path.ReplyInterface = q.owner.HostIfName
	}
	return q.prober.GuestReplies(ctx, path, q.addr.Addr(), neigh.GuestNIC)
}

func (q detourQuestion) ownerAnswersProbe(ctx context.Context) bool {
	return q.prober.GuestReplies(ctx, probe.To(q.owner), q.addr.Addr(), neigh.GuestNIC)
}

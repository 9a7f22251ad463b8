// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// advanceAdoption carries out what package adoption decides for a port.
func (g *guestPorts) advanceAdoption(p *guestPort, now time.Time) (next time.Time) {
	ad := p.adoption
	if ad == nil {
		return next
	}
	ad.Forget(func(addr netip.Addr) bool {
		return p.isLeased(addr) || g.isSharedAddress(p.key, "", addr) && !p.borrowed[addr].moved
	})
	if !p.awaited && !p.enabling { // a probe through a port that OVN hasn't enabled would find no host
		ad.HasAddress = p.hasAddress()
		for check, due := ad.Advance(now); due; check, due = ad.Advance(now) {
			g.startWithTimeout(p, timeoutOf(check), func(ctx context.Context, a state.Attachment) {
				result := g.runner.checkAddress(ctx, a, check)
				g.finish(p, func(now time.Time) { ad.Finish(now, check, result) })
			})
		}
		next = ad.Deadline()
	}
	for _, o := range append(ad.outcomes, ad.TakeOutcomes()...) {
		if !o.Adopted {
			p.planEvent(watcher.Event{Warning: true, Reason: podevent.AddressNotAdopted, Message: o.Message})
			if _, isInRange := ad.Offer().RangeOf(o.Addr); isInRange && o.Addr.Is6() { // the guest may still have it as a dynamic address, from before its range was opened
				g.neighbor(watcher.Observation{Key: p.key, At: now, Seen: watcher.Abandoned{Addr: o.Addr}})
			}
			continue
		}
		p.planEvent(watcher.Event{Reason: podevent.AddressAdopted, Message: o.Message})
		g.start(p, func(ctx context.Context, a state.Attachment) {
			g.runner.askForPeer(ctx, a, a.HardwareAddr(), o.Addr, o.Peer)
		})
	}
	ad.outcomes = nil
	p.recordAdoption()
	return next
}

// recordAdoption copies the state of adoption to the port's record, and plans the writes that this calls for.
func (p *guestPort) recordAdoption() {
	ad, a := p.adoption, &p.record
	offerChanged := a.SetAdoption(ad.Offer())
	claims := ad.Claims()
	claims.Unseen = a.HasVF() && len(a.OpenIPv4Ranges()) > 0
	p.plan(portTask{changed: a.LeaseUnused != ad.lease.unused, sync: offerChanged || !claims.Equal(a.Claims) || !claims.Equal(ad.published)})
	a.Claims = claims
	a.LeaseUnused = ad.lease.unused
	ad.published = claims
}

// forgetAdoptedIPv6 removes adopted addresses from a guest's dynamic ones, where they would outlast their grants.
func (g *Tracker) forgetAdoptedIPv6(a state.Attachment, offer *podnet.Adoption) {
	if a.IPv6 == nil {
		return
	}
	for _, dynamic := range a.IPv6.Addrs {
		if offer.Grants(dynamic.Addr()) {
			g.ipv6.Observe(watcher.Observation{Key: a.Key(), At: g.keeper.Now(), Seen: watcher.Abandoned{Addr: dynamic.Addr()}})
		}
	}
}

// hasAddress reports whether a guest that may adopt addresses has a leased, static or adopted one.
func (p *guestPort) hasAddress() bool {
	hasLease := p.state.Confirmed && p.state.Lease.Addr.IsValid() || p.state.Answered && !p.record.LeaseUnused
	return hasLease || len(p.adoption.Offer().Addrs()) > 0
}

// AdoptionProblems describes the addresses that an attachment's guest uses, and can't adopt.
func (g *Tracker) AdoptionProblems(a state.Attachment) (problems []entryproblem.Problem) {
	g.ports.update(a.Key(), func(p *guestPort, now time.Time) {
		if p.adoption == nil {
			return
		}
		for _, o := range p.adoption.Problems(now) {
			fact := podevent.Fact{Attachment: a.NADKey, Address: o.Addr}
			problems = append(problems, entryproblem.Problem{Reason: podevent.AddressNotAdopted, Message: o.Message, Advisory: p.hasAddress(), Fact: fact})
		}
	})
	return problems
}

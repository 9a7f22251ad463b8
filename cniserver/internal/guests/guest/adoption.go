// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/adoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// portAdoption is the part of a guestPort that is about adopted addresses.
type portAdoption struct {
	*adoption.Port
	// published are the claims that the pod's annotation has, or that a task is going to write.
	published podnet.Claims
	// outcomes have yet to be reported.
	outcomes []adoption.Outcome
	lease    keptLease
	// static are the attachment's own static addresses.
	static []netip.Addr
	// routed are the addresses that the guest may forward.
	routed []netip.Prefix
	// answeredAddr returns the address of the lease that the node keeps for the guest, or the zero Addr.
	answeredAddr func() netip.Addr
}

func newPortAdoption(now time.Time, a state.Attachment, answeredAddr func() netip.Addr) *portAdoption {
	port := adoption.NewPort(now, a.Adoption, a.Claims)
	port.NoIPv4 = !a.HasIPv4()
	port.NoIPv6 = a.IPv6 == nil
	return &portAdoption{
		Port:         port,
		published:    a.Claims,
		lease:        keptLease{unused: a.LeaseUnused},
		static:       a.Static.All(),
		routed:       a.Static.Privileges().Forwardable(),
		answeredAddr: answeredAddr,
	}
}

// mayAdopt reports whether the guest runs here, on a network with adoption.
func (p *guestPort) mayAdopt() bool {
	return p.adoption != nil && !p.adoption.Offer().IsZero() && !p.awaited
}

// showToAdoption passes a sighting to the port's adoption. It returns true if the sighting is about an address
// that is or could be adopted, and so means nothing for the guest's lease or its other IPv6 addresses.
func (p *guestPort) showToAdoption(now time.Time, seen watcher.Sighting) bool {
	ad := p.adoption
	switch seen := seen.(type) {
	case watcher.Discover, watcher.Request:
		ad.lease.unused = false
		ad.OnDHCP(now)
	case watcher.Ack:
		ad.OnLease(now, seen.Lease.Addr.Addr())
	case watcher.ARP:
		return p.showARPToAdoption(now, seen)
	case watcher.Neighbor:
		if seen.Tentative {
			ad.OnProbe(now, seen.Addr)
		}
		return ad.Covers(seen.Addr) && !slices.Contains(ad.static, seen.Addr) && ad.Use(now, seen.Addr, netip.Addr{})
	}
	return false
}

func (p *guestPort) showARPToAdoption(now time.Time, arp watcher.ARP) bool {
	ad := p.adoption
	switch {
	case arp.Sender.IsUnspecified():
		ad.OnProbe(now, arp.Target)
		return false
	case slices.Contains(ad.static, arp.Sender):
		return false
	case !ad.Offer().Grants(arp.Sender) && p.isLeased(arp.Sender):
		ad.lease.unused = false
		return false
	}
	used := ad.UseWithGracePeriod(now, arp.Sender, arp.Target, p.hintForAddressOutsideRanges())
	if !used || p.mayChooseAddress() && !ad.Covers(arp.Sender) {
		return false
	}
	p.onGuestPresent(now)
	if ad.Offer().Grants(arp.Sender) {
		p.setHasAdopted(now, true)
		ad.lease.onAdoptedAddressUsed(now, arp.Sender)
	}
	return true
}

// mayChooseAddress reports whether OVN may learn an address outside the ranges from the guest's ARP (learn: all). The
// controller learns none for a guest with an adopted IPv4 address.
func (p *guestPort) mayChooseAddress() bool {
	return p.state.Chooses && !state.HasAdoptedIPv4(p.adoption.Offer())
}

// hintForAddressOutsideRanges returns a remark for the Event about an address outside the ranges, if the guest can get
// such an address without the node seeing a lease. Otherwise it returns "".
func (p *guestPort) hintForAddressOutsideRanges() string {
	switch {
	case p.mayChooseAddress():
		return "with learn: all a guest can instead choose one free address outside all static ranges, but this one has not been accepted"
	case p.state.Answered, p.state.StaticOnly:
		return ""
	case p.state.Unseen:
		return "if the guest has leased the address, the node has missed that behind the virtual function: set learn: all"
	case p.announcing != nil:
		return "if the guest has leased the address, the node has missed that during the migration: renew the lease"
	}
	return ""
}

// withoutAdoptionEvents removes the Event about dropped ARP if the port's adoption reports that address.
func (p *guestPort) withoutAdoptionEvents(events []watcher.Event) []watcher.Event {
	if p.adoption == nil || !p.adoption.Tracks(p.state.Claim.Reported) {
		return events
	}
	return slices.DeleteFunc(events, func(e watcher.Event) bool { return e.Reason == watcher.ReasonClaimDropped })
}

// isLeased reports whether the guest has or had a lease for an address.
func (p *guestPort) isLeased(addr netip.Addr) bool {
	if p.state.Answered {
		return addr == p.adoption.answeredAddr()
	}
	return guestlease.HasOrHadLease(p.state, addr)
}

// setHasAdopted records whether the guest has an adopted IPv4 address, which binds its port.
func (p *guestPort) setHasAdopted(now time.Time, has bool) {
	if p.state.HasAdopted != has && !p.state.Answered {
		p.applySighting(now, watcher.Adopted{Has: has})
	}
}

// applyOffer applies the controller's part of the port's entry.
func (p *guestPort) applyOffer(now time.Time, e podnet.Entry) {
	ad := p.adoption
	ad.published = e.Claims
	ad.SetOffer(now, e.Adoption)
	for _, addr := range portaddr.OfNIC(e, true).From(portaddr.DynamicIPv6, portaddr.Confirmed).Addrs() {
		if !podif.IsEUI64(addr, e.MAC) { // such an address needs no grant
			ad.OnEarlierUse(now, addr)
		}
	}
	ad.outcomes = append(ad.outcomes, ad.TakeOutcomes()...)
	adopted := slices.IndexFunc(ad.outcomes, func(o adoption.Outcome) bool { return o.Adopted && o.Addr.Is4() })
	switch {
	case p.awaited:
	case !state.HasAdoptedIPv4(e.Adoption):
		p.setHasAdopted(now, false)
	case adopted >= 0:
		p.setHasAdopted(now, true)
		ad.lease.onAdoptedAddressUsed(now, ad.outcomes[adopted].Addr)
	}
}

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
		ad.HasAddress = p.hasAddress(now)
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
func (p *guestPort) hasAddress(now time.Time) bool {
	hasLease := p.standing(now).IsTaken() || p.state.Answered && !p.record.LeaseUnused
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
			problems = append(problems, entryproblem.Problem{Reason: podevent.AddressNotAdopted, Message: o.Message, Advisory: p.hasAddress(now), Fact: fact})
		}
	})
	return problems
}

// timeoutOf allows for a new grant, after which all guests of the node wait for the frames of their checks for conflicts.
func timeoutOf(check adoption.Check) time.Duration {
	if check.Probe && !check.HasPartner {
		return 15 * time.Minute
	}
	return jobTimeout
}

// checkAddress sends the frames of a check.
func (g *Tracker) checkAddress(ctx context.Context, a state.Attachment, check adoption.Check) (result adoption.Result) {
	if check.IsRetry {
		if err := g.prober.AwaitRetryTurn(ctx); err != nil {
			return adoption.Result{Err: err}
		}
	}
	if check.Standby {
		if err := probe.AwaitReplyTurn(ctx, a); err != nil {
			return adoption.Result{Err: err}
		}
	}
	other := g.askLastHost(ctx, a, check)
	switch {
	case check.Standby && !g.prober.GuestReplies(ctx, probe.To(a), check.Addr, neigh.GuestNIC):
		return adoption.Result{Removed: true}
	case other.Answer != probe.No:
	case check.LastHostIsPartner: // The controller's offer will lead to the whole question.
	case check.HasPartner:
		other = g.askHolder(ctx, a, check.Addr)
	case check.Probe && !a.Segment().IsRouted(): // on a routed segment the controller knows all hosts
		other = g.findConflict(ctx, probe.NetworkQuestion{NIC: a, Addr: check.Addr, MayBeFailover: check.MayBeFailover})
	}
	if other.Host != nil && (check.IdentifyAgain || !slices.Equal(other.Host, check.LastHost)) {
		return adoption.Result{Host: other.Host, HostKind: g.identifyHost(ctx, a, check.Addr, other.Host)}
	}
	if other.Answer != probe.No {
		return adoption.Result{Host: other.Host, Err: other.Err}
	}
	result.MayBeCutOff = check.HasPartner && !g.reachesNetwork(ctx, a, check.Addr)
	for _, addr := range check.Ask {
		answers, err := g.prober.AskGuest(ctx, replacementQuestion(a, addr, check.Addr))
		if err != nil {
			return adoption.Result{Err: err}
		}
		if answers[addr] == probe.No {
			result.Abandoned = append(result.Abandoned, addr)
		}
	}
	return result
}

// findConflict takes its time as long as audit mode lets the guest's traffic pass anyway.
func (g *Tracker) findConflict(ctx context.Context, q probe.NetworkQuestion) probe.Presence {
	if !q.NIC.IsAudited() {
		return g.prober.AskNetwork(ctx, q)
	}
	return g.prober.AskInBackground(ctx, q, func() bool {
		now, _ := g.attachments.Get(q.NIC.Key())
		return !now.IsAudited()
	})
}

// askLastHost asks the host that has answered in the previous check. The answer is No if there is none.
func (g *Tracker) askLastHost(ctx context.Context, a state.Attachment, check adoption.Check) probe.Presence {
	if check.LastHost == nil {
		return probe.Presence{Answer: probe.No}
	}
	isThere, err := g.prober.StillAnswers(ctx, a, probe.Neighbor{Addr: check.Addr, MAC: check.LastHost})
	switch {
	case isThere:
		return probe.Presence{Answer: probe.Yes, Host: check.LastHost}
	case err != nil:
		return probe.Presence{Answer: probe.Unknown, Err: err}
	}
	return probe.Presence{Answer: probe.No}
}

// identifyHost asks the API whose MAC address has answered for an address.
func (g *Tracker) identifyHost(ctx context.Context, a state.Attachment, addr netip.Addr, host net.HardwareAddr) adoption.HostKind {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	isPartner, err := g.pods.IsPartner(ctx, a, addr, host)
	switch {
	case isPartner:
		return adoption.Partner
	case err != nil:
		return adoption.Unidentified
	}
	return adoption.Stranger
}

// replacementQuestion asks whether a guest still has an address, now that it uses another one.
func replacementQuestion(a state.Attachment, addr, other netip.Addr) probe.GuestQuestion {
	return probe.GuestQuestion{Path: probe.To(a), Addrs: []netip.Addr{addr}, KnownAddrs: []netip.Addr{other}, Policy: neigh.GuestAddress}
}

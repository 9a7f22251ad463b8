// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OnSample handles a frame that a port's addresses don't allow. A guest can send from an address that it may adopt without any ARP
// or neighbor discovery from it, if it has resolved its peer before. A source alone proves nothing, so the node asks the guest
// for the address. The watcher sees the answer like any other use of it.
func (g *Tracker) OnSample(a state.Attachment, s sampler.Sample) {
	if s.Tagged || s.SourceMAC != a.MAC || s.ClaimsSource() || !g.isUnknownSource(a.Key(), s.Source) {
		return
	}
	g.ports.update(a.Key(), func(p *guestPort, _ time.Time) {
		if p.jobContext != nil {
			g.ports.start(p, func(ctx context.Context, a state.Attachment) { g.askForSource(ctx, a, s.Source) })
		}
	})
}

// askForSource doesn't retry, because the next sample repeats the question.
func (g *Tracker) askForSource(ctx context.Context, a state.Attachment, addr netip.Addr) {
	if probe.AwaitReplyTurn(ctx, a) != nil {
		return
	}
	q := probe.GuestQuestion{Path: probe.To(a), Addrs: []netip.Addr{addr}, Policy: neigh.GuestSource}
	if _, err := g.prober.AskGuest(ctx, q); err != nil {
		g.log.Debug("can't ask a guest for an address that it sends from", "key", a.Key(), "address", addr, "err", err)
	}
}

// DecisionOn reports whether the Tracker has Events of its own for the sender of a dropped frame. For a station, it also
// returns why that is rejected.
func (g *Tracker) DecisionOn(a state.Attachment, s sampler.Sample) (why string, decides bool) {
	if s.Tagged || s.ARPSenderMAC != "" {
		return "", false
	}
	g.ports.update(a.Key(), func(p *guestPort, _ time.Time) {
		switch {
		case s.SourceMAC == a.MAC:
			decides = s.Source == p.state.Claim.Reported || p.adoption != nil && p.adoption.Tracks(s.Source)
		case p.stations != nil:
			why = p.stations.Rejection(s.SourceMAC)
			decides = why != ""
		}
	})
	return why, decides
}

// isUnknownSource reports whether a guest should be asked for an address from which it has sent a packet.
func (g *Tracker) isUnknownSource(key string, addr netip.Addr) (unknown bool) {
	a, _ := g.attachments.Get(key)
	if !a.IsOpenToAdoption() || !addr.IsGlobalUnicast() {
		return false
	}
	if a.IPv6 != nil && slices.ContainsFunc(a.IPv6.Addrs, func(p netip.Prefix) bool { return p.Addr() == addr }) {
		return false
	}
	g.ports.update(key, func(p *guestPort, _ time.Time) {
		unknown = p.mayAdopt() && p.isUnknownSource(addr) && !g.ports.isSharedAddress(key, "", addr)
	})
	return unknown
}

// isUnknownSource reports whether an address is neither known as the guest's own, nor being checked, nor one that adoption ignores.
func (p *guestPort) isUnknownSource(addr netip.Addr) bool {
	ad := p.adoption
	isOwn := ad.Offer().Grants(addr) || slices.Contains(ad.static, addr) || p.isLeased(addr)
	// A router would answer for the addresses of its other interfaces, which it may send from but not claim by ARP.
	isRouted := podnet.PrefixesCover(ad.routed, netip.PrefixFrom(addr, addr.BitLen()))
	isIgnored := (isRouted || addr.Is6() && ad.NoIPv6) && !ad.Covers(addr)
	return !isOwn && !ad.IsChecking(addr) && !isIgnored
}

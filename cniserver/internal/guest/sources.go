// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The node samples the sources of a port's IP packets, for two purposes. A source outside the port's subnets and grants shows
// that it forwards packets, which port security drops. And a guest can send from an address that it may adopt without any ARP
// or neighbor discovery from it, if it has resolved its peer before. A source alone proves nothing, so the node asks the guest
// for the address. The watcher sees the answer like any other use of it.

// sampleSources samples a port's packets until ctx ends.
func (g *Tracker) sampleSources(ctx context.Context, a state.Attachment, forwarded *sampler.Forwarding) {
	key := a.Key()
	port := sampler.Port{Interface: a.HostIfName, MAC: a.HardwareAddr()}
	port.Expected = func() []netip.Prefix {
		if current, _ := g.attachments.Get(key); current.State == state.Live { // an ADD writes the record only at its end
			a = current
		}
		if a.IsOpenToAdoption() && a.Watched != nil {
			return unadoptablePrefixes(a)
		}
		return podnet.MergePrefixes(forwarded.Expected(g.keeper.Now(), g.forwarding.Sources(key)))
	}
	err := sampler.Run(ctx, port, func(s sampler.Sample) {
		if forwarded.Take(g.keeper.Now(), g.forwarding.Sources(key), s) {
			g.forwarding.NoteSent(key, s.Source)
		}
		if !g.isUnknownSource(key, s.Source) {
			return
		}
		if err := askForSource(a.HostIfName, s.Source); err != nil { // the next sample repeats the question
			g.log.Debug("can't ask a guest for an address that it sends from", "key", key, "address", s.Source, "err", err)
		}
	})
	if err != nil {
		g.log.Warn("can't sample a port's packets; only its ARP and neighbor discovery will show new addresses", "key", key, "err", err)
	}
}

// unadoptablePrefixes returns those of a router's prefixes that have no address of the link or of an open range.
func unadoptablePrefixes(a state.Attachment) []netip.Prefix {
	grant := a.Static.Privileges()
	return slices.DeleteFunc(slices.Clone(grant.RoutedPrefixes), func(p netip.Prefix) bool {
		_, beginsInRange := a.Adoption.RangeOf(p.Addr())
		hasRange := slices.ContainsFunc(a.Adoption.Ranges, func(r podnet.AdoptionRange) bool { return p.Contains(r.First) })
		return beginsInRange || hasRange || slices.ContainsFunc(grant.OnLink, p.Overlaps)
	})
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

// isUnknownSource reports whether an address is neither known as the guest's own nor one that adoption ignores.
func (p *guestPort) isUnknownSource(addr netip.Addr) bool {
	ad := p.adoption
	isOwn := ad.Offer().Grants(addr) || slices.Contains(ad.static, addr) || p.isLeased(addr)
	// A router would answer for the addresses of its other interfaces, which it may send from but not claim by ARP.
	isRouted := podnet.PrefixesCover(ad.routed, netip.PrefixFrom(addr, addr.BitLen()))
	isIgnored := (isRouted || addr.Is6() && ad.NoIPv6) && !ad.Covers(addr)
	return !isOwn && !isIgnored
}

// askForSource sends a guest one request for an address.
func askForSource(hostIfName string, addr netip.Addr) error {
	link, err := rawlink.Open("", hostIfName, rawlink.Options{})
	if err != nil {
		return err
	}
	defer link.Close()
	own := link.HardwareAddr()
	if addr.Is4() {
		return link.Send(ether.ARPRequest(own, netip.IPv4Unspecified(), addr))
	}
	return link.Send(ether.SolicitationFrame(own, ether.LinkLocal(own), addr))
}

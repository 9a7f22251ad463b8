// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/adoption"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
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
	used := ad.UseDoubtful(now, arp.Sender, arp.Target, p.doubtAboutOtherAddresses())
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

// doubtAboutOtherAddresses returns a remark for the Event about an address outside the ranges, if the guest can come by
// such an address without the node seeing a lease. Otherwise it returns "".
func (p *guestPort) doubtAboutOtherAddresses() string {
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
	hasExpired := addr == p.state.Lapsed && !p.state.Renewal.Doubted
	return hasExpired || addr == p.state.Lease.Addr.Addr() || addr == p.state.Second.Addr.Addr()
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// An adopted address follows a failover by a podnet.Takeover. The controller of the new NIC rewrites the record, which only
// one zone can do. The record outranks the previous holder's grant in all zones, even while that holder's controller is down.

// bootTime is how long after its pod's creation a guest may be silent for its first address because it is still starting.
const bootTime = 5 * time.Minute

// mayTakeOver reports whether a NIC can have the address of another NIC's record, provided that its holder is silent.
func (ad *Adoptions) mayTakeOver(nic *adoptingNIC, r *grants.AdoptionRecord) bool {
	if r.Namespace != nic.holder.Namespace || ad.arbiter.IsOthersGatewayOrServer(nic.entry, r.Network, r.Addr) {
		return false
	}
	holders := ad.portsOfHolder(r)
	if len(holders) == 0 {
		return r.Secondary
	}
	return !slices.ContainsFunc(holders, func(k rowgroup.Key) bool { return ad.keepsWhileSilent(k, r) })
}

// keepsWhileSilent reports whether a port of a record's holder keeps the address even if its guest doesn't answer for it.
func (ad *Adoptions) keepsWhileSilent(k rowgroup.Key, r *grants.AdoptionRecord) bool {
	p, e, _ := ad.objects.EntryOf(k)
	if k.Namespace() != r.Namespace || slices.Contains(e.Static.All(), r.Addr) {
		return true
	}
	if r.Secondary {
		return false
	}
	if p.Terminating && ad.runsGuest(p, e) {
		return !ad.objects.OnDeadNode(p) // the VM is being stopped
	}
	isMigrationTarget := p.Launcher.Arrived || p.Launcher.Awaited()
	isRestarted := p.Created.After(r.Adopted) && !isMigrationTarget
	return isRestarted && !ad.derivations.Passed(p.Created.Add(bootTime))
}

// checkTakeover is checkNewRecord for an address that the NIC may take over.
func (ad *Adoptions) checkTakeover(nic *adoptingNIC, r *grants.AdoptionRecord, granted, abandoned []netip.Addr) error {
	from, err := ad.checkRange(nic, r.Addr)
	if err != nil {
		return err
	}
	if err := ad.checkLimits(nic, r.Addr, from, granted, abandoned); err != nil {
		return err
	}
	if !ad.derivations.Passed(r.NextTakeover) {
		return errUndecided // the offer waits too, so that the node's question to the holder is recent
	}
	offer := podnet.Takeover{Addr: r.Addr, Term: r.Term + 1}
	if slices.Contains(nic.entry.Claims().Takeovers, offer) {
		return nil
	}
	return arbiter.TakeoverError{Err: arbiter.ReservedError(r), Offer: offer}
}

// isSecondary reports whether a NIC has a leased, static or earlier adopted address in the family of one that it adopts.
func isSecondary(e input.Entry, a netip.Addr) bool {
	for _, own := range e.ClientAddresses().Own() {
		ip := own.Addr()
		if own.Source != portaddr.Adopted && own.Phase == portaddr.Confirmed && ip.Is4() == a.Is4() && ip.IsGlobalUnicast() {
			return true
		}
	}
	for _, granted := range e.Adoption.Addrs() {
		ip := granted.Addr()
		if ip.Is4() == a.Is4() && !slices.Contains(e.Claims().Abandoned, ip) {
			return ip != a
		}
	}
	return false
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// isSharedAddress reports whether an address belongs to another MAC address of the guest on the same NAD, or is about to.
// station is the MAC address that uses it, or "" for the NIC's own. The caller holds g.mu.
func (g *guestPorts) isSharedAddress(key, station string, addr netip.Addr) bool {
	a, ok := g.attachments.Get(key)
	if !ok {
		return false
	}
	for _, sibling := range g.attachments.Siblings(a) {
		if p := g.ports[sibling.Key()]; p != nil && p.mayAdopt() && p.adoption.IsAdopting(addr) {
			return true
		}
	}
	return slices.Contains(g.attachments.SharedAddresses(a, cmp.Or(station, a.MAC), g.leaseOf).Addrs(), addr)
}

// usedAddress returns the address that a guest uses in ARP or neighbor discovery.
func usedAddress(seen watcher.Sighting) (netip.Addr, bool) {
	switch seen := seen.(type) {
	case watcher.ARP:
		return seen.Sender, true
	case watcher.Neighbor:
		return seen.Addr, !seen.Tentative
	}
	return netip.Addr{}, false
}

// Traffic for a shared address goes to the NIC that owns it, even if the guest has set that NIC down. So when another NIC uses
// the address, the node asks the guest on both. An address that has moved is taken over if it is adopted, and otherwise reported.

// moveCheckInterval is the minimum time between two checks of one address at one NIC.
const moveCheckInterval = 5 * time.Second

// borrowedAddress is the state of a sibling's address that a NIC has used.
type borrowedAddress struct {
	// used says that a check is due. Uses before nextCheck don't count, since they include the guest's answers to the last one.
	used      bool
	nextCheck time.Time
	// moved says that the guest has answered on this NIC, but not on the owner.
	moved bool
}

// onSharedAddressUsed plans to check whether an address has moved to the NIC.
func (p *guestPort) onSharedAddressUsed(now time.Time, addr netip.Addr) {
	if p.borrowed == nil {
		p.borrowed = map[netip.Addr]borrowedAddress{}
	}
	b := p.borrowed[addr]
	b.used = !now.Before(b.nextCheck)
	p.borrowed[addr] = b
}

// advanceMoveChecks starts the checks that are due, and forgets the addresses that no sibling owns.
func (g *guestPorts) advanceMoveChecks(p *guestPort, now time.Time) time.Time {
	for addr, b := range p.borrowed {
		owner, ok := g.siblingWith(p, addr)
		if !ok {
			delete(p.borrowed, addr)
			continue
		}
		if !b.used {
			continue
		}
		p.borrowed[addr] = borrowedAddress{nextCheck: now.Add(jobTimeout), moved: b.moved}
		g.start(p, func(ctx context.Context, a state.Attachment) {
			moved := g.hasMoved(ctx, owner, a, addr)
			g.finish(p, func(now time.Time) { p.finishMoveCheck(now, owner, addr, moved) })
		})
	}
	return time.Time{}
}

// siblingWith returns the guest's other NIC that owns an address.
func (g *guestPorts) siblingWith(p *guestPort, addr netip.Addr) (state.Attachment, bool) {
	for _, sibling := range g.attachments.Siblings(p.record) {
		if slices.Contains(sibling.CurrentAddresses(g.leaseOf).Addrs(), addr) {
			return sibling, true
		}
	}
	return state.Attachment{}, false
}

// hasMoved reports whether a guest is silent for an address on one NIC, and answers on another.
func (g *guestPorts) hasMoved(ctx context.Context, from, to state.Attachment, addr netip.Addr) bool {
	addrs := []netip.Addr{addr}
	q := probe.GuestQuestion{Path: probe.To(from), Addrs: addrs, KnownAddrs: addrs, KnownInterface: to.HostIfName, Policy: neigh.GuestNIC}
	answers, err := g.askGuest(ctx, q)
	if err != nil {
		g.log.Debug("can't ask a guest on which NIC it has an address", "key", to.Key(), "address", addr, "err", err)
	}
	return answers[addr] == probe.No
}

// finishMoveCheck applies the result of hasMoved.
func (p *guestPort) finishMoveCheck(now time.Time, owner state.Attachment, addr netip.Addr, moved bool) {
	isKnown := p.borrowed[addr].moved
	p.borrowed[addr] = borrowedAddress{nextCheck: now.Add(moveCheckInterval), moved: moved}
	if !moved {
		return
	}
	isForAdoption := owner.Adoption.Grants(addr) && p.mayAdopt() && p.adoption.Use(now, addr, netip.Addr{})
	if isForAdoption || isKnown {
		return
	}
	message := fmt.Sprintf("the guest can't be reached at %s, because that address belongs to its NIC with MAC address %s, "+
		"where it doesn't answer: bring that NIC up with the address, or use this NIC's own address", addr, owner.MAC)
	p.planEvent(watcher.Event{Warning: true, Reason: podevent.PortSecurityDropped, Message: message})
}

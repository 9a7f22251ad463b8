// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// An adopted address follows a failover by a podnet.Takeover. The controller of the new NIC rewrites the record, which only
// one zone can do. The record outranks the previous holder's grant in all zones, even while that holder's controller is down.

// bootTime is how long after its pod's creation a guest may be silent for its first address because it is still starting.
const bootTime = 5 * time.Minute

// Each move of an address is work for all zones. So it may move takeoverBurst times in a row, and earns one more move in each
// takeoverInterval.
const (
	takeoverBurst    = 30
	takeoverInterval = 10 * time.Second
)

// nextTakeoverIn returns nextTakeover for a new version of the record, which has the given term.
func (r *adoptionRecord) nextTakeoverIn(term int, now time.Time) time.Time {
	if term == r.Term {
		return r.nextTakeover
	}
	withWholeBurst := now.Add(-(takeoverBurst - 1) * takeoverInterval)
	if r.nextTakeover.Before(withWholeBurst) {
		return withWholeBurst.Add(takeoverInterval)
	}
	return r.nextTakeover.Add(takeoverInterval)
}

// takeoverError rejects a claim until the node has found the holder silent.
type takeoverError struct {
	error
	offer podnet.Takeover
}

// mayTakeOver reports whether a NIC can have the address of another NIC's record, provided that its holder is silent.
func (ad *adoptions) mayTakeOver(nic *adoptingNIC, r *adoptionRecord) bool {
	if r.Namespace != nic.holder.Namespace || ad.arbiter.isOthersGatewayOrServer(nic.entry, r.Network, r.Addr) {
		return false
	}
	holders := ad.portsOfHolder(r)
	if len(holders) == 0 {
		return r.Secondary
	}
	return !slices.ContainsFunc(holders, func(k rowgroup.Key) bool { return ad.keepsWhileSilent(k, r) })
}

// keepsWhileSilent reports whether a port of a record's holder keeps the address even if its guest doesn't answer for it.
func (ad *adoptions) keepsWhileSilent(k rowgroup.Key, r *adoptionRecord) bool {
	p, e, _ := ad.objects.annotationEntryOf(k)
	if k.Namespace() != r.Namespace || slices.Contains(e.static.All(), r.Addr) {
		return true
	}
	if r.Secondary {
		return false
	}
	if p.terminating && ad.runsGuest(p, e) {
		return !ad.objects.onDeadNode(p) // the VM is being stopped
	}
	isMigrationTarget := p.launcher.Arrived || p.launcher.Awaited()
	isRestarted := p.created.After(r.Adopted) && !isMigrationTarget
	return isRestarted && !ad.derivations.Passed(p.created.Add(bootTime))
}

// checkTakeover is checkNewRecord for an address that the NIC may take over.
func (ad *adoptions) checkTakeover(nic *adoptingNIC, r *adoptionRecord, granted, abandoned []netip.Addr) error {
	from, err := ad.checkRange(nic, r.Addr)
	if err != nil {
		return err
	}
	if err := ad.checkLimits(nic, r.Addr, from, granted, abandoned); err != nil {
		return err
	}
	if !ad.derivations.Passed(r.nextTakeover) {
		return errUndecided // the offer waits too, so that the node's question to the holder is recent
	}
	offer := podnet.Takeover{Addr: r.Addr, Term: r.Term + 1}
	if slices.Contains(nic.entry.claims().Takeovers, offer) {
		return nil
	}
	return takeoverError{reservedError(r), offer}
}

// isSecondary reports whether a NIC has a leased, static or earlier adopted address in the family of one that it adopts.
func (e annotationEntry) isSecondary(a netip.Addr) bool {
	for _, own := range e.clientAddresses().Own() {
		ip := own.Addr()
		if own.Source != portaddr.Adopted && own.Phase == portaddr.Confirmed && ip.Is4() == a.Is4() && ip.IsGlobalUnicast() {
			return true
		}
	}
	for _, granted := range e.adoption.Addrs() {
		ip := granted.Addr()
		if ip.Is4() == a.Is4() && !slices.Contains(e.claims().Abandoned, ip) {
			return ip != a
		}
	}
	return false
}

// ownAddressesKey is the key of external_ids that lists a port's own IP addresses, if the column addresses lacks some.
const ownAddressesKey = "ovn-dhcp-ipam/own-addresses"

// leaveARPToGuest removes the adopted addresses after a port's first address from the column addresses. An OVN that lacks
// optionNoARPResponder would answer for them in the guest's place, so their holder would never be silent. The router of a layer2
// network needs them in that column, but such a network also needs a newer OVN.
func leaveARPToGuest(row *nbdb.Port, port admittedPort) {
	if len(port.entry.adoptedGrants()) == 0 || row.ExternalIDs[TopologyKey] != podnet.TopologyLocalnet {
		return
	}
	listed := slices.DeleteFunc(slices.Clone(port.addrs), func(a netip.Addr) bool {
		return a != port.addrs[0] && port.entry.adoption.Grants(a)
	})
	if len(listed) < len(port.addrs) {
		row.Addresses = []string{port.entry.mac + " " + joinAddrs(listed)}
		row.ExternalIDs[ownAddressesKey] = joinAddrs(port.addrs)
	}
}

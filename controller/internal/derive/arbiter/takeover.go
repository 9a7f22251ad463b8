// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A station follows a failover by a podnet.Takeover. It has no record, so its term is in the entry. Among the NICs of a namespace
// that list a station, only those with the highest term have a claim to its MAC address, client identifier and IP address.
// Every zone can tell that from the entries, even while the previous holder's node and controller are down.

// partnersWithMAC returns the ports of other NICs in k's namespace and on its segment whose entry or row has a MAC address.
func (arb *Arbiter) partnersWithMAC(k rowgroup.Key, mac string) []rowgroup.Key {
	if arb.ports.ByMAC.HasOnly(mac, k) {
		return nil
	}
	network := arb.networks.NetworkOfPort(k)
	return slices.DeleteFunc(slices.SortedFunc(arb.ports.ByMAC.Get(mac), rowgroup.Key.Compare), func(other rowgroup.Key) bool {
		if other == k || other.Namespace() != k.Namespace() || !arb.networks.IsOnSegmentOf(other, network) {
			return true
		}
		return other.PodName() != k.PodName() && arb.objects.SameVM(other, k)
	})
}

// isSuperseded reports whether a MAC address is that of a NIC's station, which another NIC lists with a higher term.
func (arb *Arbiter) isSuperseded(nic input.Entry, mac string) bool {
	if !nic.ListsStation(mac) {
		return false
	}
	return slices.ContainsFunc(arb.partnersWithMAC(nic.Key, mac), func(other rowgroup.Key) bool {
		_, theirs, ok := arb.objects.EntryOf(other)
		return ok && theirs.ClientWithMAC(mac).Term > nic.ClientWithMAC(mac).Term
	})
}

// stationTakeover returns the offer for a station that another NIC of k's namespace holds, or else the zero Takeover.
func (arb *Arbiter) stationTakeover(k rowgroup.Key, mac string) (offer podnet.Takeover) {
	for _, other := range arb.partnersWithMAC(k, mac) {
		p, e, ok := arb.objects.EntryOf(other)
		if !ok || !e.ListsStation(mac) || arb.isNewStation(p, e, mac) {
			continue
		}
		holder := e.ClientWithMAC(mac)
		offer.Term = max(offer.Term, holder.Term+1)
		if !offer.Addr.IsValid() {
			offer.Addr = holder.IPv4Prefix().Addr()
		}
	}
	return offer
}

// isStationLeaving reports whether the row of another NIC in k's namespace has a station that is no longer in its entry.
func (arb *Arbiter) isStationLeaving(k rowgroup.Key, mac string) bool {
	return slices.ContainsFunc(arb.partnersWithMAC(k, mac), func(other rowgroup.Key) bool {
		claim := arb.claimOfMAC(other, mac)
		return claim.has && !claim.wants && arb.networks.LastKnownPort(other).MAC != mac
	})
}

// TakeoverError rejects a claim until the node has found the holder silent.
type TakeoverError struct {
	Err   error
	Offer podnet.Takeover
}

func (e TakeoverError) Error() string { return e.Err.Error() }

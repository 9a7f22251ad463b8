// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A station follows a failover by a podnet.Takeover. It has no record, so its term is in the entry. Among the NICs of a namespace
// that list a station, only those with the highest term have a claim to its MAC address, client identifier and IP address.
// Every zone can tell that from the entries, even while the previous holder's node and controller are down.

// partnersWithMAC returns the ports of other NICs in k's namespace and on its segment whose entry or row has a MAC address.
func (arb *addressArbiter) partnersWithMAC(k rowgroup.Key, mac string) []rowgroup.Key {
	if arb.ports.byMAC.HasOnly(mac, k) {
		return nil
	}
	network := arb.networks.networkOfPort(k)
	return slices.DeleteFunc(slices.SortedFunc(arb.ports.byMAC.Get(mac), rowgroup.Key.Compare), func(other rowgroup.Key) bool {
		if other == k || other.Namespace() != k.Namespace() || !arb.networks.isOnSegmentOf(other, network) {
			return true
		}
		return other.PodName() != k.PodName() && arb.objects.sameVM(other, k)
	})
}

// isSuperseded reports whether a MAC address is that of a NIC's station, which another NIC lists with a higher term.
func (arb *addressArbiter) isSuperseded(nic annotationEntry, mac string) bool {
	if !nic.listsStation(mac) {
		return false
	}
	return slices.ContainsFunc(arb.partnersWithMAC(nic.key, mac), func(other rowgroup.Key) bool {
		_, theirs, ok := arb.objects.annotationEntryOf(other)
		return ok && theirs.clientWithMAC(mac).term > nic.clientWithMAC(mac).term
	})
}

// stationTakeover returns the offer for a station that another NIC of k's namespace holds, or else the zero Takeover.
func (arb *addressArbiter) stationTakeover(k rowgroup.Key, mac string) (offer podnet.Takeover) {
	for _, other := range arb.partnersWithMAC(k, mac) {
		p, e, ok := arb.objects.annotationEntryOf(other)
		if !ok || !e.listsStation(mac) || arb.isNewStation(p, e, mac) {
			continue
		}
		holder := e.clientWithMAC(mac)
		offer.Term = max(offer.Term, holder.term+1)
		if !offer.Addr.IsValid() {
			offer.Addr = holder.ipv4Prefix().Addr()
		}
	}
	return offer
}

// isStationLeaving reports whether the row of another NIC in k's namespace has a station that is no longer in its entry.
func (arb *addressArbiter) isStationLeaving(k rowgroup.Key, mac string) bool {
	return slices.ContainsFunc(arb.partnersWithMAC(k, mac), func(other rowgroup.Key) bool {
		claim := arb.claimOfMAC(other, mac)
		return claim.has && !claim.wants && arb.networks.lastKnownPort(other).mac != mac
	})
}

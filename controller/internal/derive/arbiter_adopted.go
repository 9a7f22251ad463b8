// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// In a range that is open to adoption, the record of an address outranks every other claim on its segment, whether its VM runs or not.

// holderOf returns the holder of the addresses that an entry's NIC adopts.
func holderOf(e annotationEntry, network string) adopted.Holder {
	return adopted.Holder{Network: network, Namespace: e.key.Namespace(), MAC: e.mac}
}

// holdsRecord reports whether a record belongs to an entry's NIC. While a guest migrates between two namespaces, the
// record names only one of them.
func (arb *addressArbiter) holdsRecord(e annotationEntry, r *adoptionRecord) bool {
	if e.mac != r.MAC {
		return false
	}
	if e.key.Namespace() == r.Namespace {
		return true
	}
	p := arb.objects.pods.Get(e.key.PodName())
	if p.launcher.Arrived && p.sourceVM == r.Namespace+"/"+r.VM && r.Expires.IsZero() && e.adoption.Grants(r.Addr) {
		return true // the source pod may have ended before any controller has moved the record
	}
	return arb.networks.anyOtherPodOfNIC(p, e, func(other *pod, _ annotationEntry) bool { return other.namespace == r.Namespace })
}

// reservations returns the records that reserve an address on a network's segment. A record outside the open ranges reserves
// nothing: its VM wouldn't get the address at its next start, and a controller that starts without an open range reads no records.
func (arb *addressArbiter) reservations(network string, a netip.Addr) (records []*adoptionRecord) {
	if !arb.adopted.synced {
		return nil
	}
	for _, on := range slices.Sorted(arb.adopted.networksByAddr.Get(a.String())) {
		r := arb.adopted.get(on, a)
		if r == nil || !arb.networks.shareSegment(network, on) {
			continue
		}
		if arb.ranges.mayBeOpen(on, a) || arb.ranges.checkRights() != nil {
			records = append(records, r)
		}
	}
	return records
}

// mayBeReserved reports whether a port has to wait for an address until the records have been read. It needn't if it has
// the address already. A port whose row is lost or disabled may also use a grant that is older than the wait.
func (arb *addressArbiter) mayBeReserved(e annotationEntry, network string, a netip.Addr) bool {
	if !arb.adopted.awaited() || !arb.dependsOnRecords(network, a) {
		return false
	}
	p := arb.objects.pods.Get(e.key.PodName())
	if arb.hasIP(p, e, a) {
		return false
	}
	row := arb.networks.lastKnownPort(e.key)
	return row.present && !row.disabled || !arb.adopted.earlierGrants[grantToPod{p.uid, e.key, a}]
}

// dependsOnRecords reports whether an address is worth a wait for the records. If ranges may be missing, every address is,
// unless the records can't be read either: a controller with neither right must still serve its ports.
func (arb *addressArbiter) dependsOnRecords(network string, a netip.Addr) bool {
	return arb.ranges.isOpenOnSegment(network, a) || arb.ranges.checkRights() != nil && arb.adopted.readErr == nil
}

// recordAgainst returns the record that reserves an address for another NIC than an entry's, or nil. Up to v0.4.0 each
// network of a segment could get a record for the address. That of the entry's own network then decides.
func (arb *addressArbiter) recordAgainst(e annotationEntry, network string, a netip.Addr) *adoptionRecord {
	var deciding *adoptionRecord
	for _, r := range arb.reservations(network, a) {
		if deciding == nil || r.Network == network {
			deciding = r
		}
	}
	if deciding == nil || arb.holdsRecord(e, deciding) {
		return nil
	}
	return deciding
}

// checkRecord returns an error if a record, which may be nil, belongs to another NIC than an entry's.
func (arb *addressArbiter) checkRecord(e annotationEntry, r *adoptionRecord) error {
	if r == nil || arb.holdsRecord(e, r) {
		return nil
	}
	return reservedError(r)
}

// hasFailedOver reports whether another NIC of the namespace has taken over an address that an entry still lists as adopted.
func (arb *addressArbiter) hasFailedOver(e annotationEntry, network string, a netip.Addr) bool {
	if !e.adoption.Grants(a) {
		return false
	}
	r := arb.recordAgainst(e, network, a)
	return r != nil && r.Term > 0 && r.Namespace == e.key.Namespace()
}

// reservedError says for which VM a record reserves its address.
func reservedError(r *adoptionRecord) error {
	if r.Expires.IsZero() {
		return fmt.Errorf("%s is adopted by the running VM %s/%s (MAC address %s): use another address", r.Addr, r.Namespace, r.VM, r.MAC)
	}
	return fmt.Errorf("%s is kept for the stopped VM %s/%s (MAC address %s): use another address, or ask a cluster administrator to run \"kubectl ovn-dhcp release %s --network %s\"",
		r.Addr, r.Namespace, r.VM, r.MAC, r.Addr, r.Network)
}

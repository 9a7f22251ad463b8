// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
)

// In a range that is open to adoption, the record of an address outranks every other claim on its segment, whether its VM runs or not.

// HoldsRecord reports whether a record belongs to an entry's NIC. While a guest migrates between two namespaces, the
// record names only one of them.
func (arb *Arbiter) HoldsRecord(e input.Entry, r *grants.AdoptionRecord) bool {
	if e.MAC != r.MAC {
		return false
	}
	if e.Key.Namespace() == r.Namespace {
		return true
	}
	p := arb.objects.Pods.Get(e.Key.PodName())
	if p.Launcher.Arrived && p.SourceVM == r.Namespace+"/"+r.VM && r.Expires.IsZero() && e.Adoption.Grants(r.Addr) {
		return true // the source pod may have ended before any controller has moved the record
	}
	return arb.networks.AnyOtherPodOfNIC(p, e, func(other *input.Pod, _ input.Entry) bool { return other.Namespace == r.Namespace })
}

// Reservations returns the records that reserve an address on a network's segment. A record outside the open ranges reserves
// nothing: its VM wouldn't get the address at its next start, and a controller that starts without an open range reads no records.
func (arb *Arbiter) Reservations(network string, a netip.Addr) (records []*grants.AdoptionRecord) {
	if !arb.adopted.Synced {
		return nil
	}
	for _, on := range slices.Sorted(arb.adopted.NetworksByAddr.Get(a.String())) {
		r := arb.adopted.Get(on, a)
		if r == nil || !arb.networks.ShareSegment(network, on) {
			continue
		}
		if arb.ranges.MayBeOpen(on, a) || arb.ranges.CheckRights() != nil {
			records = append(records, r)
		}
	}
	return records
}

// mayBeReserved reports whether a port has to wait for an address until the records have been read. It needn't if it has
// the address already. A port whose row is lost or disabled may also use a grant that is older than the wait.
func (arb *Arbiter) mayBeReserved(e input.Entry, network string, a netip.Addr) bool {
	if !arb.adopted.Awaited() || !arb.dependsOnRecords(network, a) {
		return false
	}
	p := arb.objects.Pods.Get(e.Key.PodName())
	if arb.hasIP(p, e, a) {
		return false
	}
	row := arb.networks.LastKnownPort(e.Key)
	return row.Present && !row.Disabled || !arb.adopted.WasGrantedBeforeWait(p, e.Key, a)
}

// dependsOnRecords reports whether an address is worth a wait for the records. If ranges may be missing, every address is,
// unless the records can't be read either: a controller with neither right must still serve its ports.
func (arb *Arbiter) dependsOnRecords(network string, a netip.Addr) bool {
	return arb.ranges.IsOpenOnSegment(network, a) || arb.ranges.CheckRights() != nil && arb.adopted.ReadErr == nil
}

// recordAgainst returns the record that reserves an address for another NIC than an entry's, or nil. Up to v0.4.0 each
// network of a segment could get a record for the address. That of the entry's own network then decides.
func (arb *Arbiter) recordAgainst(e input.Entry, network string, a netip.Addr) *grants.AdoptionRecord {
	var deciding *grants.AdoptionRecord
	for _, r := range arb.Reservations(network, a) {
		if deciding == nil || r.Network == network {
			deciding = r
		}
	}
	if deciding == nil || arb.HoldsRecord(e, deciding) {
		return nil
	}
	return deciding
}

// CheckRecord returns an error if a record, which may be nil, belongs to another NIC than an entry's.
func (arb *Arbiter) CheckRecord(e input.Entry, r *grants.AdoptionRecord) error {
	if r == nil || arb.HoldsRecord(e, r) {
		return nil
	}
	return ReservedError(r)
}

// hasFailedOver reports whether another NIC of the namespace has taken over an address that an entry still lists as adopted.
func (arb *Arbiter) hasFailedOver(e input.Entry, network string, a netip.Addr) bool {
	if !e.Adoption.Grants(a) {
		return false
	}
	r := arb.recordAgainst(e, network, a)
	return r != nil && r.Term > 0 && r.Namespace == e.Key.Namespace()
}

// ReservedError says for which VM a record reserves its address.
func ReservedError(r *grants.AdoptionRecord) error {
	if r.Expires.IsZero() {
		return fmt.Errorf("%s is adopted by the running VM %s/%s (MAC address %s): use another address", r.Addr, r.Namespace, r.VM, r.MAC)
	}
	return fmt.Errorf("%s is kept for the stopped VM %s/%s (MAC address %s): use another address, or ask a cluster administrator to run \"kubectl ovn-dhcp release %s --network %s\"",
		r.Addr, r.Namespace, r.VM, r.MAC, r.Addr, plaintext.Argument(r.Network, "NETWORK"))
}

// VMs that fail an adopted address over can make it a virtual IP by restarting one after the other. Meanwhile the NIC that
// has adopted it counts as one of those that share it. A NIC's first address is never shared.

// admitsVirtualIP reports whether an entry may have a record's address as a virtual IP. A running workload keeps it
// even if it becomes the holder's first address.
func admitsVirtualIP(r *grants.AdoptionRecord, e input.Entry) bool {
	if r.Namespace != e.Key.Namespace() || !e.Static.RequestsVirtualIP(r.Addr) {
		return false
	}
	return r.Secondary || e.Static.Granted() && e.State != ""
}

// mayShare reports whether two attachments may both have an address.
func (arb *Arbiter) mayShare(e, other input.Entry, a netip.Addr) bool {
	return e.SharesVirtualIP(other, a) || arb.joinsAdopter(e, other, a) || arb.joinsAdopter(other, e, a)
}

// joinsAdopter reports whether an entry may have a virtual IP that another has adopted.
func (arb *Arbiter) joinsAdopter(e, adopter input.Entry, a netip.Addr) bool {
	if !e.Static.RequestsVirtualIP(a) || !adopter.Adoption.Grants(a) || e.Key.Namespace() != adopter.Key.Namespace() {
		return false
	}
	if e.Static.Granted() && e.State != "" {
		return true
	}
	r := arb.recordAgainst(e, arb.networks.NetworkOfPort(e.Key), a)
	return r != nil && admitsVirtualIP(r, e)
}

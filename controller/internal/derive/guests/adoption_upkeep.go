// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// Each record has a derivation of its own in every zone. It gives the record an expiry when the VM stops, takes that away
// when the VM starts, and deletes the record when it has expired. Nothing is written while a VM just runs.

// The controller of the zone in which a VM ran last maintains its records at once. The others wait between these times,
// and act only if that controller is gone.
const (
	minUpkeepDelay = time.Minute
	maxUpkeepDelay = 5 * time.Minute
)

// Maintain is the derivation of one record.
func (ad *Adoptions) Maintain(k rowgroup.Key) {
	a, _ := netip.ParseAddr(k.Name()) // grants.AddrOnNetwork.key has made it
	at := grants.AddrOnNetwork{Network: k.Network(), Addr: a}
	delete(ad.upkeep, at)
	unwritten := ad.adopted.ForgetOldWrite(at)
	r := ad.adopted.Get(at.Network, a)
	if r == nil {
		delete(ad.stoppedSince, at)
		if unwritten {
			ad.derivations.End(k)
		}
		return
	}
	if w := ad.upkeepOf(r); w != nil && ad.adopted.PendingWrite(at) == nil {
		ad.upkeep[at] = w
	}
}

// upkeepOf returns the write that a record needs now, or nil.
func (ad *Adoptions) upkeepOf(r *grants.AdoptionRecord) *derived.AdoptionWrite {
	at := grants.AddrOf(r.Record)
	holders := ad.portsOfHolder(r)
	if len(holders) > 0 || !r.Expires.IsZero() {
		delete(ad.stoppedSince, at)
	}
	if len(holders) > 0 {
		return ad.followVM(r, holders)
	}
	if !r.Expires.IsZero() {
		if !ad.derivations.Passed(r.Expires.Add(ad.upkeepDelay(r))) {
			return nil
		}
		return &derived.AdoptionWrite{Verb: derived.DeleteRecord, Record: r.Record}
	}
	if ad.stoppedSince[at].IsZero() {
		ad.stoppedSince[at] = ad.derivations.Now()
	}
	if !ad.derivations.Passed(ad.stoppedSince[at].Add(ad.upkeepDelay(r))) {
		return nil
	}
	stopped := r.Record
	stopped.Expires = ad.stoppedSince[at].Add(ad.keepFor(r)).UTC()
	return &derived.AdoptionWrite{Verb: derived.UpdateRecord, Record: stopped}
}

// portsOfHolder returns the ports of a record's NIC in active pods of VMs, in all zones. A port whose network isn't known
// counts, so that a mistake in a NAD costs no running VM its record. So does one that has migrated to another network with the address.
func (ad *Adoptions) portsOfHolder(r *grants.AdoptionRecord) (ports []rowgroup.Key) {
	for _, k := range slices.SortedFunc(ad.ports.ByMAC.Get(r.MAC), rowgroup.Key.Compare) {
		p, e, ok := ad.objects.EntryOf(k)
		if !ok || p.VM == "" || !ad.arbiter.HoldsRecord(e, r) {
			continue
		}
		network := ad.networks.NetworkOfPort(k)
		mayBeOnSegment := network == "" || ad.networks.ShareSegment(r.Network, network)
		if network == r.Network || mayBeOnSegment && e.Adoption.Grants(r.Addr) {
			ports = append(ports, k)
		}
	}
	return ports
}

// followVM returns the update that makes a record name the VM, namespace and zone in which its guest runs, or nil if
// none is needed. Only the controller of that zone writes it. A pod that isn't granted the address, because the ranges no
// longer allow it or the pod has it as a static address, keeps the record from being deleted but doesn't renew it.
func (ad *Adoptions) followVM(r *grants.AdoptionRecord, holders []rowgroup.Key) *derived.AdoptionWrite {
	for _, k := range holders {
		p, e, _ := ad.objects.EntryOf(k)
		if !e.Adoption.Grants(r.Addr) || !ad.runsGuest(p, e) {
			continue
		}
		if ad.objects.LocationOf(p) != input.InOurZone {
			return nil
		}
		running := r.Record
		running.Namespace, running.VM, running.Expires = p.Namespace, recordedVMName(p, e), time.Time{}
		if !ad.objects.Nodes.Get(p.Node).InZone(r.Zone) { // a node can be in two zones, which must not take turns
			running.Zone = ad.objects.Zone
		}
		if !e.HasUnconfirmedGuestAddress() { // a guest may release its lease just before it stops
			running.Secondary = isSecondary(e, r.Addr)
		}
		if running == r.Record {
			return nil
		}
		return &derived.AdoptionWrite{Verb: derived.UpdateRecord, Record: running}
	}
	return nil
}

// upkeepDelay returns how long this controller waits before it writes the record of a stopped VM.
func (ad *Adoptions) upkeepDelay(r *grants.AdoptionRecord) time.Duration {
	if r.Zone == ad.objects.Zone {
		return 0
	}
	seconds := uint32((maxUpkeepDelay - minUpkeepDelay) / time.Second)
	return minUpkeepDelay + time.Duration(crc32.ChecksumIEEE([]byte(ad.objects.Zone))%seconds)*time.Second
}

// keepFor returns how long a stopped VM keeps the address of a record.
func (ad *Adoptions) keepFor(r *grants.AdoptionRecord) time.Duration {
	from, err := ad.ranges.ForNamespace(r.Network, r.Namespace).ForGateway(r.Namespace).Adoptable(r.Namespace, r.Addr)
	if err != nil && (ad.ranges.MistakeAt(r.Network, r.Addr) != nil || ad.ranges.CheckRights() != nil) {
		return staticrange.MaxKeepFor // The time in the void or unread item is not known.
	}
	if err != nil {
		return staticrange.DefaultKeepFor
	}
	return from.Adoption.KeepFor
}

// TakeWrites returns the writes that Maintain has found the records to need. Those of a port are in its Outcome.
func (ad *Adoptions) TakeWrites() []*derived.AdoptionWrite {
	writes := slices.Collect(maps.Values(ad.upkeep))
	clear(ad.upkeep)
	return writes
}

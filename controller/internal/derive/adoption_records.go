// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// addrOnNetwork identifies the record of an adopted address.
type addrOnNetwork struct {
	network string
	addr    netip.Addr
}

func addrOf(r adopted.Record) addrOnNetwork { return addrOnNetwork{r.Network, r.Addr} }

func (a addrOnNetwork) key() rowgroup.Key { return rowgroup.Adoption(a.network, a.addr.String()) }

func holderKey(h adopted.Holder) string { return h.MAC + "/" + namespaceKey(h) }

func namespaceKey(h adopted.Holder) string {
	return namespaceOnNetwork{h.Network, h.Namespace}.String()
}

// adoptionRecord is a record as the store's watch has shown it. It is immutable.
type adoptionRecord struct {
	adopted.Record
	// position orders the records by their creation, in the same way in all zones. Records that were read in one list
	// have the same position.
	position int
	// nextTakeover is the earliest time at which the address may move again, after the moves that this controller has seen.
	nextTakeover time.Time
}

// grantToPod is a static address, virtual IP or adopted address that an entry says is granted.
type grantToPod struct {
	uid  string
	port rowgroup.Key
	addr netip.Addr
}

// adoptionRecords holds the records of adopted addresses, and the writes that are on their way to the store.
type adoptionRecords struct {
	derivations *graph

	// needed means that a range has been open, or an entry has had a grant. Only then is the store watched.
	needed bool
	// synced means that the store has been read. Until then, readErr may say why it hasn't. Neither is a fact, so that a
	// port costs nothing where adoption isn't used. Each change makes all ports due instead.
	synced  bool
	readErr error
	// earlierGrants holds the grants that entries had when the wait for the records began. It is nil except during that wait.
	earlierGrants map[grantToPod]bool

	byAddr       *factMap[addrOnNetwork, *adoptionRecord]
	byName       map[string]addrOnNetwork // by the name of the Lease
	lastPosition int
	// attempts holds the latest write of each record, until the watch shows a change of that record.
	attempts *factMap[addrOnNetwork, *writeAttempt]
	// byHolder, byNamespace and byNetwork list the addresses that have a record or an attempt.
	byHolder, byNamespace, byNetwork index[netip.Addr]
	// networksByAddr lists the networks on which an address has a record or an attempt.
	networksByAddr index[string]
	// deletions holds the recent times at which a holder has lost a record, the oldest first.
	deletions map[adopted.Holder][]time.Time

	gauge *prometheus.GaugeVec
}

func newAdoptionRecords(d *graph) *adoptionRecords {
	return &adoptionRecords{
		derivations:    d,
		byAddr:         facts.NewMap[addrOnNetwork, *adoptionRecord](d, nil),
		byName:         map[string]addrOnNetwork{},
		attempts:       facts.NewMap[addrOnNetwork, *writeAttempt](d, nil),
		byHolder:       facts.NewIndex[netip.Addr](d),
		byNamespace:    facts.NewIndex[netip.Addr](d),
		byNetwork:      facts.NewIndex[netip.Addr](d),
		networksByAddr: facts.NewIndex[string](d),
		deletions:      map[adopted.Holder][]time.Time{},
		gauge: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_controller_adopted_addresses",
			Help: "Addresses that running and stopped VMs have adopted, in all zones, by the network that their static range names.",
		}, []string{"network"}),
	}
}

// beginWait begins the wait for the records if they have become necessary. No grant that appears in this zone during the
// wait has been checked against them.
func (ar *adoptionRecords) beginWait(pods *factMap[string, *pod]) {
	if !ar.needed || ar.synced || ar.awaited() {
		return
	}
	ar.earlierGrants = map[grantToPod]bool{}
	for _, p := range pods.All() {
		for _, e := range p.entries {
			for _, a := range e.grantedAddrs() {
				ar.earlierGrants[grantToPod{p.uid, e.key, a}] = true
			}
		}
	}
}

// awaited reports whether the records are needed, and haven't been read yet.
func (ar *adoptionRecords) awaited() bool { return ar.earlierGrants != nil }

// get returns the record of an address, or nil if none is known.
func (ar *adoptionRecords) get(network string, a netip.Addr) *adoptionRecord {
	if !ar.synced {
		return nil
	}
	return ar.byAddr.Get(addrOnNetwork{network, a})
}

// heldBy returns the records of a holder, the oldest first. Their times are whole seconds, so Secondary breaks a tie.
func (ar *adoptionRecords) heldBy(h adopted.Holder) []*adoptionRecord {
	var first, secondary []*adoptionRecord
	for _, a := range slices.SortedFunc(ar.byHolder.Get(holderKey(h)), netip.Addr.Compare) {
		switch r := ar.get(h.Network, a); {
		case r == nil || r.Holder != h:
		case r.Secondary:
			secondary = append(secondary, r)
		default:
			first = append(first, r)
		}
	}
	records := slices.Concat(first, secondary)
	slices.SortStableFunc(records, func(a, b *adoptionRecord) int { return a.Adopted.Compare(b.Adopted) })
	return records
}

// replaceAll stores the result of a list, by the names of the Leases.
func (ar *adoptionRecords) replaceAll(records map[string]*adopted.Record) {
	ar.lastPosition++
	for name := range ar.byName {
		if records[name] == nil {
			ar.store(name, nil)
		}
	}
	for name, r := range records {
		ar.store(name, r)
	}
	ar.synced, ar.readErr, ar.earlierGrants = true, nil, nil
	ar.markPortsDue()
}

// set stores one change that the watch has shown. nil means that the record is deleted.
func (ar *adoptionRecords) set(name string, r *adopted.Record) {
	ar.lastPosition++
	ar.store(name, r)
}

func (ar *adoptionRecords) store(name string, r *adopted.Record) {
	at := ar.byName[name]
	old := ar.byAddr.Peek(at)
	switch {
	case r == nil && old == nil:
		return
	case r == nil:
		delete(ar.byName, name)
		ar.byAddr.Set(at, nil, false)
		ar.noteDeletion(old.Holder)
	case old != nil && deepEqual(old.Record, *r):
		return
	default:
		at = addrOf(*r)
		now := &adoptionRecord{Record: *r, position: ar.lastPosition}
		if old != nil && old.Holder == r.Holder {
			now.position = old.position
		}
		if old != nil {
			now.nextTakeover = old.nextTakeoverIn(r.Term, ar.derivations.Now())
		}
		ar.byName[name] = at
		ar.byAddr.Set(at, now, true)
		ar.indexRecord(*r, +1) // add before removing, so that an unchanged element doesn't appear to change
		ar.gauge.WithLabelValues(at.network).Inc()
		ar.derivations.Begin(at.key())
	}
	if old != nil {
		ar.indexRecord(old.Record, -1)
		ar.gauge.WithLabelValues(at.network).Dec()
	}
	ar.setAttempt(at, nil)
}

// indexRecord adds a record to the indexes if n is 1, and removes it if n is -1.
func (ar *adoptionRecords) indexRecord(r adopted.Record, n int) {
	ar.networksByAddr.Add(r.Addr.String(), r.Network, n)
	ar.byNetwork.Add(r.Network, r.Addr, n)
	ar.byHolder.Add(holderKey(r.Holder), r.Addr, n)
	ar.byNamespace.Add(namespaceKey(r.Holder), r.Addr, n)
}

// noteDeletion records that a holder has lost a record, and forgets the deletions that are older than ChangeWindow.
func (ar *adoptionRecords) noteDeletion(h adopted.Holder) {
	now := ar.derivations.Now()
	maps.DeleteFunc(ar.deletions, func(_ adopted.Holder, times []time.Time) bool { return now.Sub(times[len(times)-1]) >= ChangeWindow })
	ar.deletions[h] = append(withinChangeWindow(now, ar.deletions[h]), now)
}

// changesTooOften reports whether a holder has given up maxChanges addresses within ChangeWindow.
func (ar *adoptionRecords) changesTooOften(h adopted.Holder) bool {
	times := ar.deletions[h]
	return len(times) >= maxChanges && !ar.derivations.Passed(times[len(times)-maxChanges].Add(ChangeWindow))
}

// setReadError records why the store hasn't been read yet.
func (ar *adoptionRecords) setReadError(err error) {
	if ar.synced || ar.readErr != nil && ar.readErr.Error() == err.Error() {
		return
	}
	ar.readErr = err
	ar.markPortsDue()
}

func (ar *adoptionRecords) markPortsDue() {
	for k := range ar.derivations.Keys() {
		if k.IsPort() {
			ar.derivations.MarkDue(k)
		}
	}
}

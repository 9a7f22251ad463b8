// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// AddrOnNetwork identifies the record of an adopted address.
type AddrOnNetwork struct {
	Network string
	Addr    netip.Addr
}

// AddrOf returns the address that a record is for.
func AddrOf(r adopted.Record) AddrOnNetwork { return AddrOnNetwork{r.Network, r.Addr} }

func (a AddrOnNetwork) key() rowgroup.Key { return rowgroup.Adoption(a.Network, a.Addr.String()) }

// HolderKey returns the value under which ByHolder has the addresses of a NIC.
func HolderKey(h adopted.Holder) string { return h.MAC + "/" + NamespaceKey(h) }

// NamespaceKey returns the value under which ByNamespace has the addresses of a NIC's namespace on its network.
func NamespaceKey(h adopted.Holder) string {
	return input.NamespaceOnNetwork{Network: h.Network, Namespace: h.Namespace}.String()
}

// AdoptionRecord is a record as the store's watch has shown it. It is immutable.
type AdoptionRecord struct {
	adopted.Record
	// Position orders the records by their creation, in the same way in all zones. Records that were read in one list
	// have the same position.
	Position int
	// NextTakeover is the earliest time at which the address may move again, after the moves that this controller has seen.
	NextTakeover time.Time
}

// grantToPod is a static address, virtual IP or adopted address that an entry says is granted.
type grantToPod struct {
	uid  string
	port rowgroup.Key
	addr netip.Addr
}

// AdoptionRecords holds the records of adopted addresses, and the writes that are on their way to the store.
type AdoptionRecords struct {
	derivations *derivation.Graph

	// Needed means that a range has been open, or an entry has had a grant. Only then is the store watched.
	Needed bool
	// Synced means that the store has been read. Until then, ReadErr may say why it hasn't. Neither is a fact, so that a
	// port costs nothing where adoption isn't used. Each change makes all ports due instead.
	Synced  bool
	ReadErr error
	// earlierGrants holds the grants that entries had when the wait for the records began. It is nil except during that wait.
	earlierGrants map[grantToPod]bool

	byAddr       *derivation.Map[AddrOnNetwork, *AdoptionRecord]
	byName       map[string]AddrOnNetwork // by the name of the Lease
	lastPosition int
	// attempts holds the latest write of each record, until the watch shows a change of that record.
	attempts *derivation.Map[AddrOnNetwork, *writeAttempt]
	// ByHolder, ByNamespace and byNetwork list the addresses that have a record or an attempt.
	ByHolder, ByNamespace, byNetwork derivation.Index[netip.Addr]
	// NetworksByAddr lists the networks on which an address has a record or an attempt.
	NetworksByAddr derivation.Index[string]
	// deletions holds the recent times at which a holder has lost a record, the oldest first.
	deletions map[adopted.Holder][]time.Time

	Gauge *prometheus.GaugeVec
}

// NewAdoptionRecords returns the records of a store that has yet to be read.
func NewAdoptionRecords(d *derivation.Graph) *AdoptionRecords {
	return &AdoptionRecords{
		derivations:    d,
		byAddr:         facts.NewMap[AddrOnNetwork, *AdoptionRecord](d, nil),
		byName:         map[string]AddrOnNetwork{},
		attempts:       facts.NewMap[AddrOnNetwork, *writeAttempt](d, nil),
		ByHolder:       facts.NewIndex[netip.Addr](d),
		ByNamespace:    facts.NewIndex[netip.Addr](d),
		byNetwork:      facts.NewIndex[netip.Addr](d),
		NetworksByAddr: facts.NewIndex[string](d),
		deletions:      map[adopted.Holder][]time.Time{},
		Gauge: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "ovn_dhcp_ipam_controller_adopted_addresses",
			Help: "Static addresses inside guests that are reserved for their VMs, in the whole cluster.",
		}, []string{"network"}),
	}
}

// BeginWait begins the wait for the records if they have become necessary. No grant that appears in this zone during the
// wait has been checked against them.
func (ar *AdoptionRecords) BeginWait(pods *derivation.Map[string, *input.Pod]) {
	if !ar.Needed || ar.Synced || ar.Awaited() {
		return
	}
	ar.earlierGrants = map[grantToPod]bool{}
	for _, p := range pods.All() {
		for _, e := range p.Entries {
			for _, a := range e.GrantedAddrs() {
				ar.earlierGrants[grantToPod{p.UID, e.Key, a}] = true
			}
		}
	}
}

// Awaited reports whether the records are needed, and haven't been read yet.
func (ar *AdoptionRecords) Awaited() bool { return ar.earlierGrants != nil }

// Get returns the record of an address, or nil if none is known.
func (ar *AdoptionRecords) Get(network string, a netip.Addr) *AdoptionRecord {
	if !ar.Synced {
		return nil
	}
	return ar.byAddr.Get(AddrOnNetwork{network, a})
}

// HeldBy returns the records of a holder, the oldest first. Their times are whole seconds, so Secondary breaks a tie.
func (ar *AdoptionRecords) HeldBy(h adopted.Holder) []*AdoptionRecord {
	var first, secondary []*AdoptionRecord
	for _, a := range slices.SortedFunc(ar.ByHolder.Get(HolderKey(h)), netip.Addr.Compare) {
		switch r := ar.Get(h.Network, a); {
		case r == nil || r.Holder != h:
		case r.Secondary:
			secondary = append(secondary, r)
		default:
			first = append(first, r)
		}
	}
	records := slices.Concat(first, secondary)
	slices.SortStableFunc(records, func(a, b *AdoptionRecord) int { return a.Adopted.Compare(b.Adopted) })
	return records
}

// ReplaceAll stores the result of a list, by the names of the Leases.
func (ar *AdoptionRecords) ReplaceAll(records map[string]*adopted.Record) {
	ar.lastPosition++
	for name := range ar.byName {
		if records[name] == nil {
			ar.store(name, nil)
		}
	}
	for name, r := range records {
		ar.store(name, r)
	}
	ar.Synced, ar.ReadErr, ar.earlierGrants = true, nil, nil
	ar.markPortsDue()
}

// Set stores one change that the watch has shown, and returns its address. nil means that the record is deleted.
func (ar *AdoptionRecords) Set(name string, r *adopted.Record) AddrOnNetwork {
	at := ar.byName[name]
	if r != nil {
		at = AddrOf(*r)
	}
	ar.lastPosition++
	ar.store(name, r)
	return at
}

func (ar *AdoptionRecords) store(name string, r *adopted.Record) {
	at := ar.byName[name]
	old := ar.byAddr.Peek(at)
	switch {
	case r == nil && old == nil:
		return
	case r == nil:
		delete(ar.byName, name)
		ar.byAddr.Set(at, nil, false)
		ar.noteDeletion(old.Holder)
	case old != nil && derivation.DeepEqual(old.Record, *r):
		return
	default:
		at = AddrOf(*r)
		now := &AdoptionRecord{Record: *r, Position: ar.lastPosition}
		if old != nil && old.Holder == r.Holder {
			now.Position = old.Position
		}
		if old != nil {
			now.NextTakeover = old.nextTakeoverIn(r.Term, ar.derivations.Now())
		}
		ar.byName[name] = at
		ar.byAddr.Set(at, now, true)
		ar.indexRecord(*r, +1) // add before removing, so that an unchanged element doesn't appear to change
		ar.Gauge.WithLabelValues(at.Network).Inc()
		ar.derivations.Begin(at.key())
	}
	if old != nil {
		ar.indexRecord(old.Record, -1)
		ar.Gauge.WithLabelValues(at.Network).Dec()
	}
	ar.setAttempt(at, nil)
}

// indexRecord adds a record to the indexes if n is 1, and removes it if n is -1.
func (ar *AdoptionRecords) indexRecord(r adopted.Record, n int) {
	ar.NetworksByAddr.Add(r.Addr.String(), r.Network, n)
	ar.byNetwork.Add(r.Network, r.Addr, n)
	ar.ByHolder.Add(HolderKey(r.Holder), r.Addr, n)
	ar.ByNamespace.Add(NamespaceKey(r.Holder), r.Addr, n)
}

// noteDeletion records that a holder has lost a record, and forgets the deletions that are older than ChangeWindow.
func (ar *AdoptionRecords) noteDeletion(h adopted.Holder) {
	now := ar.derivations.Now()
	maps.DeleteFunc(ar.deletions, func(_ adopted.Holder, times []time.Time) bool { return now.Sub(times[len(times)-1]) >= ChangeWindow })
	ar.deletions[h] = append(WithinChangeWindow(now, ar.deletions[h]), now)
}

// ChangesTooOften reports whether a holder has given up MaxChanges addresses within ChangeWindow.
func (ar *AdoptionRecords) ChangesTooOften(h adopted.Holder) bool {
	times := ar.deletions[h]
	return len(times) >= MaxChanges && !ar.derivations.Passed(times[len(times)-MaxChanges].Add(ChangeWindow))
}

// SetReadError records why the store hasn't been read yet.
func (ar *AdoptionRecords) SetReadError(err error) {
	if ar.Synced || ar.ReadErr != nil && ar.ReadErr.Error() == err.Error() {
		return
	}
	ar.ReadErr = err
	ar.markPortsDue()
}

func (ar *AdoptionRecords) markPortsDue() {
	for k := range ar.derivations.Keys() {
		if k.IsPort() {
			ar.derivations.MarkDue(k)
		}
	}
}

// WasGrantedBeforeWait reports whether a port had the grant of an address when the wait for the records began.
func (ar *AdoptionRecords) WasGrantedBeforeWait(p *input.Pod, port rowgroup.Key, a netip.Addr) bool {
	return ar.earlierGrants[grantToPod{p.UID, port, a}]
}

const (
	// retryWriteAfter is how long after a write the same record may be written again, unless the watch shows a change.
	retryWriteAfter = 5 * time.Second
	// forgetWriteAfter is how long the error of a write is kept if the write isn't repeated.
	forgetWriteAfter = time.Minute
)

// writeAttempt is the latest write of a record. It is immutable.
type writeAttempt struct {
	*derived.AdoptionWrite
	// ended is zero while the write is running.
	ended time.Time
	// repeated means that the watch has shown no change since an earlier write.
	repeated bool
	// err is why the latest write that has ended has failed.
	err error
}

// BeginWrite records that the controller is about to make a write.
func (ar *AdoptionRecords) BeginWrite(w *derived.AdoptionWrite) {
	at := AddrOf(w.Record)
	attempt := &writeAttempt{AdoptionWrite: w}
	if previous := ar.attempts.Peek(at); previous != nil {
		attempt.repeated, attempt.err = true, previous.err
	}
	ar.setAttempt(at, attempt)
	ar.derivations.Begin(at.key())
}

// EndWrite records the result of a write, and reports whether that is a failure. To lose a race against another zone is
// none, unless the watch never shows what that zone has written.
func (ar *AdoptionRecords) EndWrite(w *derived.AdoptionWrite, err error) (failed bool) {
	at := AddrOf(w.Record)
	attempt := ar.attempts.Peek(at)
	if attempt == nil || attempt.AdoptionWrite != w {
		return false // the watch was faster
	}
	lostRace := apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err)
	if lostRace && !attempt.repeated {
		err = nil
	}
	ar.setAttempt(at, &writeAttempt{AdoptionWrite: w, ended: ar.derivations.Now(), err: err})
	return err != nil
}

// setAttempt replaces the latest write of a record; nil removes it.
func (ar *AdoptionRecords) setAttempt(at AddrOnNetwork, attempt *writeAttempt) {
	old := ar.attempts.Peek(at)
	ar.attempts.Set(at, attempt, attempt != nil)
	if attempt != nil {
		ar.indexRecord(attempt.Record, +1)
	}
	if old != nil {
		ar.indexRecord(old.Record, -1)
	}
}

// PendingWrite returns the write of a record whose result the watch has yet to show, or nil. Meanwhile the record must
// not be written again.
func (ar *AdoptionRecords) PendingWrite(at AddrOnNetwork) *derived.AdoptionWrite {
	attempt := ar.attempts.Get(at)
	if attempt == nil || !attempt.ended.IsZero() && ar.derivations.Passed(attempt.ended.Add(retryWriteAfter)) {
		return nil
	}
	return attempt.AdoptionWrite
}

// WriteError returns why the latest write of a record has failed, or nil.
func (ar *AdoptionRecords) WriteError(at AddrOnNetwork) error {
	if attempt := ar.attempts.Get(at); attempt != nil {
		return attempt.err
	}
	return nil
}

// ForgetOldWrite removes a write that has ended long ago, and reports whether the record is left without any.
func (ar *AdoptionRecords) ForgetOldWrite(at AddrOnNetwork) (none bool) {
	attempt := ar.attempts.Get(at)
	if attempt != nil && (attempt.ended.IsZero() || !ar.derivations.Passed(attempt.ended.Add(forgetWriteAfter))) {
		return false
	}
	ar.setAttempt(at, nil)
	return true
}

// Each move of an address is work for all zones. So it may move takeoverBurst times in a row, and earns one more move in each
// takeoverInterval.
const (
	takeoverBurst    = 30
	takeoverInterval = 10 * time.Second
)

// nextTakeoverIn returns NextTakeover for a new version of the record, which has the given term.
func (r *AdoptionRecord) nextTakeoverIn(term int, now time.Time) time.Time {
	if term == r.Term {
		return r.NextTakeover
	}
	withWholeBurst := now.Add(-(takeoverBurst - 1) * takeoverInterval)
	if r.NextTakeover.Before(withWholeBurst) {
		return withWholeBurst.Add(takeoverInterval)
	}
	return r.NextTakeover.Add(takeoverInterval)
}

// ChangeWindow is the time to which MaxChanges applies.
const ChangeWindow = time.Minute

// MaxChanges is how often a guest may change its learned address, or give up an adopted one, within ChangeWindow.
const MaxChanges = 6

// WithinChangeWindow returns those times that are less than ChangeWindow ago.
func WithinChangeWindow(now time.Time, times []time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(times), func(t time.Time) bool { return now.Sub(t) >= ChangeWindow })
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A guest adopts an address in four steps. Its node writes a claim into the entry. The controller creates the address's
// record, which only one zone can do. When the store's watch shows that record, the controller writes a grant into the
// entry. The port's row then follows the entry. Each step is derived from what the previous one has stored, so a
// controller can stop at any moment.
//
// A new pod of the VM is granted the NIC's records before its port is created. A grant stays until the guest abandons
// the address, or another NIC has the record. So neither a change of the ranges nor a lost record disconnects a guest.

// adoptions decides which addresses guests adopt, and maintains their records.
type adoptions struct {
	derivations *graph
	objects     *sourceObjects
	rows        *existingRows
	ports       *portIndexes
	networks    *networks
	ranges      *staticRanges
	adopted     *adoptionRecords
	arbiter     *addressArbiter
	learner     *AddressLearner

	enabled bool // the caller can write annotations

	// stoppedSince holds when this controller first saw that a record without an expiry has no pod.
	stoppedSince map[addrOnNetwork]time.Time
	// upkeep holds the writes that maintain has derived since the last call of State.TakeAdoptionWrites.
	upkeep map[addrOnNetwork]*AdoptionWrite
}

func newAdoptions(st *State, enabled bool) *adoptions {
	return &adoptions{
		derivations:  st.derivations,
		objects:      st.objects,
		rows:         st.rows,
		ports:        st.ports,
		networks:     st.networks,
		ranges:       st.ranges,
		adopted:      st.adopted,
		arbiter:      st.arbiter,
		learner:      st.learner,
		enabled:      enabled,
		stoppedSince: map[addrOnNetwork]time.Time{},
		upkeep:       map[addrOnNetwork]*AdoptionWrite{},
	}
}

// AdoptionStep is what to do next about the adopted addresses of a port. It doesn't wait for the port's rows.
type AdoptionStep struct {
	// Edit is nil if the entry is up to date.
	Edit *AdoptionEdit
	// Write is nil if there is none. A port writes one record at a time, so that its limits count those before.
	Write *AdoptionWrite
}

// AdoptionEdit replaces the controller's part of an entry.
type AdoptionEdit struct {
	mac      string
	adoption podnet.Adoption
}

// Apply edits an entry, and returns how many of its claims are newly granted and rejected.
func (edit *AdoptionEdit) Apply(e *podnet.Entry) (granted, rejected int) {
	if e.MAC.String() != edit.mac {
		return 0, 0 // a newer sandbox has replaced the entry
	}
	now := edit.adoption
	for _, a := range e.Claims.Addrs {
		if now.Grants(a) && !e.Adoption.Grants(a) {
			granted++
		}
		if finalRejectionOf(&now, a) != nil && finalRejectionOf(e.Adoption, a) == nil {
			rejected++
		}
	}
	e.Adoption = &now
	return granted, rejected
}

// rejectionOf returns the rejection of a claim, or nil if there is none. adoption may be nil.
func rejectionOf(adoption *podnet.Adoption, a netip.Addr) *podnet.RejectedClaim {
	if adoption == nil {
		return nil
	}
	if i := slices.IndexFunc(adoption.Rejected, func(r podnet.RejectedClaim) bool { return r.Addr == a }); i >= 0 {
		return &adoption.Rejected[i]
	}
	return nil
}

// finalRejectionOf is like rejectionOf, but ignores a rejection that offers a takeover.
func finalRejectionOf(adoption *podnet.Adoption, a netip.Addr) *podnet.RejectedClaim {
	if r := rejectionOf(adoption, a); r != nil && r.Takeover.IsZero() {
		return r
	}
	return nil
}

// adoptionOutcome is what was derived about the adopted addresses of a port.
type adoptionOutcome struct {
	AdoptionStep
	problems []problem.Problem
	// holdsPort means that the port must not be created yet. Its ADD reads the entry as soon as the port exists.
	holdsPort bool
}

// adoptingNIC holds the inputs and the results while the adoptions of one port are derived.
type adoptingNIC struct {
	pod    *pod
	entry  annotationEntry
	holder adopted.Holder
	ranges staticrange.Ranges

	want podnet.Adoption
	adoptionOutcome
}

func (nic *adoptingNIC) at(a netip.Addr) addrOnNetwork { return addrOnNetwork{nic.holder.Network, a} }

func (nic *adoptingNIC) report(reason, format string, args ...any) {
	message := fmt.Sprintf("network %q: ", nic.holder.Network) + fmt.Sprintf(format, args...)
	nic.problems = append(nic.problems, problem.New(object.Pod(nic.entry.key.PodName()), reason, message))
}

// grant adds an address of a range to the grants, unless it is there already.
func (nic *adoptingNIC) grant(a netip.Addr, from staticrange.Range) {
	if !nic.want.Grants(a) && len(nic.want.Granted) < podnet.MaxAdopted {
		nic.want.Granted = append(nic.want.Granted, podnet.AdoptedAddress{Addr: netip.PrefixFrom(a, from.Subnet.Bits()), Gateway: from.Gateway})
	}
}

// deriveAdoption returns what to do about the adopted addresses of an attachment that may have a port.
func (ad *adoptions) deriveAdoption(k rowgroup.Key, p *pod, e annotationEntry, network string) adoptionOutcome {
	if !ad.enabled || p.vm == "" && e.adoption.IsZero() {
		return adoptionOutcome{}
	}
	nic := &adoptingNIC{pod: p, entry: e, holder: holderOf(e, network)}
	if p.vm != "" {
		nic.ranges = ad.ranges.forNamespace(network, k.Namespace()).ForRequest(k.Namespace(), e.static)
		ad.deriveGuest(nic)
	}
	upToDate := nic.want.IsZero() && e.adoption.IsZero() || deepEqual(&nic.want, e.adoption)
	if !upToDate {
		nic.Edit = &AdoptionEdit{mac: e.mac, adoption: nic.want}
	}
	isNew := !ad.rows.Get(k).present && (e.State == "" || p.launcher.Awaited())
	nic.holdsPort = nic.holdsPort || isNew && !upToDate
	return nic.adoptionOutcome
}

func (ad *adoptions) deriveGuest(nic *adoptingNIC) {
	source, migrating := ad.networks.migrationSource(nic.pod, nic.entry)
	// A grant outlasts its range, whether it is in the NIC's own entry or in that of its migration's source.
	needsRecords := ad.ranges.needsRecords(nic.holder.Network) || len(nic.entry.adoptedGrants()) > 0 || len(source.adoptedGrants()) > 0
	if !needsRecords && (nic.entry.adoption.IsZero() || !ad.adopted.synced) {
		return // nothing makes the controller read the store, so an offer is withdrawn without it
	}
	if !ad.adopted.synced {
		ad.awaitRecords(nic)
		return
	}
	nic.want.Open = nic.ranges.AnyOpen()
	nic.want.Ranges = nic.ranges.OpenTo(nic.holder.Namespace)
	if migrating {
		ad.inheritGrants(nic, source)
		return
	}
	ad.keepGrants(nic)
	ad.grantRecords(nic)
	if ad.runsGuest(nic.pod, nic.entry) {
		ad.followGuest(nic)
	}
	for _, granted := range nic.want.Addrs() {
		if _, err := nic.ranges.Adoptable(nic.holder.Namespace, granted.Addr()); err != nil {
			nic.report(podevent.StaticRangeMismatch, "the guest keeps its adopted address only until the VM stops: %v", err)
		}
	}
}

// awaitRecords leaves an entry as it is while the store hasn't been read, and holds the port of a starting VM back.
func (ad *adoptions) awaitRecords(nic *adoptingNIC) {
	e := nic.entry
	if !e.adoption.IsZero() {
		nic.want = *e.adoption
	}
	nic.holdsPort = e.adoption.IsZero() && !nic.pod.wasAttached(e) && !ad.rows.Get(e.key).present
	if err := ad.adopted.readErr; err != nil && (nic.holdsPort || len(e.claims().Addrs) > 0) {
		nic.report(podevent.AdoptionNotRecorded, "can't read the records of adopted addresses: %v", err)
	}
}

func (ad *adoptions) runsGuest(p *pod, e annotationEntry) bool {
	return ad.objects.podRunningGuest(p, "") == e.key.PodName()
}

// inheritGrants gives a migration's target the grants of its source. In another namespace, it gets only those that the
// ranges allow there.
func (ad *adoptions) inheritGrants(nic *adoptingNIC, source annotationEntry) {
	for _, granted := range source.adoptedGrants() {
		a := granted.Addr.Addr()
		err := ad.arbiter.checkRecord(nic.entry, ad.adopted.get(nic.holder.Network, a))
		if err == nil && source.key.Namespace() != nic.holder.Namespace && !nic.entry.adoption.Grants(a) {
			err = ad.checkTransfer(nic, a)
		}
		if err != nil {
			nic.report(podevent.StaticRangeMismatch, "the guest will lose an adopted address when it arrives in this pod: %v", err)
			continue
		}
		nic.want.Granted = append(nic.want.Granted, granted)
	}
}

// keepGrants keeps the entry's grants, except those for which another NIC has the record.
func (ad *adoptions) keepGrants(nic *adoptingNIC) {
	for _, granted := range nic.entry.adoptedGrants() {
		err := ad.arbiter.checkRecord(nic.entry, ad.adopted.get(nic.holder.Network, granted.Addr.Addr()))
		if err == nil {
			nic.want.Granted = append(nic.want.Granted, granted)
		}
	}
}

// grantRecords grants the addresses that the NIC has adopted earlier, as far as the ranges still allow them. The record
// of a claimed address is new, and is left to answerClaim.
func (ad *adoptions) grantRecords(nic *adoptingNIC) {
	e := nic.entry
	for _, r := range ad.adopted.heldBy(nic.holder) {
		if err := ad.ranges.checkNotVoid(r.Network, r.Namespace, r.Addr); err != nil && !nic.want.Grants(r.Addr) {
			nic.report(podevent.StaticRangeMismatch, "%v", err)
		}
		from, err := nic.ranges.Adoptable(nic.holder.Namespace, r.Addr)
		if err == nil && ad.checkUsable(nic, r.Addr) == nil && !slices.Contains(e.claims().Addrs, r.Addr) {
			nic.grant(r.Addr, from)
		}
	}
}

// write makes a write the port's next one, unless it has one already or the record has a pending write.
func (ad *adoptions) write(nic *adoptingNIC, verb AdoptionVerb, r adopted.Record) {
	if err := ad.adopted.writeError(addrOf(r)); err != nil {
		nic.report(podevent.AdoptionNotRecorded, "can't %s the record of %s: %v", verb, r.Addr, err)
	}
	if ad.adopted.pendingWrite(addrOf(r)) == nil && nic.Write == nil {
		nic.Write = &AdoptionWrite{Verb: verb, Record: r}
	}
}

// putRecord records that the NIC has an address, in place of any previous holder.
func (ad *adoptions) putRecord(nic *adoptingNIC, a netip.Addr) {
	r := adopted.Record{
		Holder:    nic.holder,
		Addr:      a,
		VM:        recordedVMName(nic.pod, nic.entry),
		Zone:      ad.objects.zone,
		Adopted:   ad.derivations.Now().UTC().Truncate(time.Second),
		Secondary: nic.entry.isSecondary(a),
	}
	previous := ad.adopted.get(r.Network, a)
	if previous == nil {
		ad.write(nic, CreateRecord, r)
		return
	}
	r.Term = previous.Term + 1
	r.Version = previous.Version
	r.UID = previous.UID
	ad.write(nic, UpdateRecord, r)
}

// recordedVMName returns the name by which a record knows a pod's VM. The pod's owner can put any text into the
// annotation that has the name, and a record is sent to all zones and quoted to other namespaces. So the pod's own name
// replaces one that no VM can have.
func recordedVMName(p *pod, e annotationEntry) string {
	if len(validation.IsDNS1123Subdomain(p.vm)) > 0 {
		return object.Pod(e.key.PodName()).Name
	}
	return p.vm
}

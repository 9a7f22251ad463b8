// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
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

// Adoptions decides which addresses guests adopt, and maintains their records.
type Adoptions struct {
	derivations *derivation.Graph
	objects     *input.Objects
	rows        *nbrows.Existing
	ports       *input.PortIndexes
	networks    *netdef.Networks
	ranges      *grants.Ranges
	adopted     *grants.AdoptionRecords
	arbiter     *arbiter.Arbiter
	learner     *learning.Learner

	enabled bool // the caller can write annotations

	// stoppedSince holds when this controller first saw that a record without an expiry has no pod.
	stoppedSince map[grants.AddrOnNetwork]time.Time
	// upkeep holds the writes that Maintain has derived since the last call of TakeWrites.
	upkeep map[grants.AddrOnNetwork]*derived.AdoptionWrite
}

// NewAdoptions returns the rules for adoption. enabled means that the controller can write annotations.
func NewAdoptions(
	in input.Facts,
	nets *netdef.Networks,
	ranges *grants.Ranges,
	records *grants.AdoptionRecords,
	arb *arbiter.Arbiter,
	learner *learning.Learner,
	enabled bool,
) *Adoptions {
	return &Adoptions{
		derivations:  in.Derivations,
		objects:      in.Objects,
		rows:         in.Rows,
		ports:        in.Ports,
		networks:     nets,
		ranges:       ranges,
		adopted:      records,
		arbiter:      arb,
		learner:      learner,
		enabled:      enabled,
		stoppedSince: map[grants.AddrOnNetwork]time.Time{},
		upkeep:       map[grants.AddrOnNetwork]*derived.AdoptionWrite{},
	}
}

// AdoptionOutcome is what was derived about the adopted addresses of a port.
type AdoptionOutcome struct {
	derived.AdoptionStep
	Problems []problem.Problem
	// HoldsPort means that the port must not be created yet. Its ADD reads the entry as soon as the port exists.
	HoldsPort bool
}

// adoptingNIC holds the inputs and the results while the adoptions of one port are derived.
type adoptingNIC struct {
	pod    *input.Pod
	entry  input.Entry
	holder adopted.Holder
	ranges staticrange.Ranges

	want podnet.Adoption
	AdoptionOutcome
}

func (nic *adoptingNIC) at(a netip.Addr) grants.AddrOnNetwork {
	return grants.AddrOnNetwork{Network: nic.holder.Network, Addr: a}
}

func (nic *adoptingNIC) report(reason, format string, args ...any) {
	message := fmt.Sprintf("network %q: ", nic.holder.Network) + fmt.Sprintf(format, args...)
	nic.Problems = append(nic.Problems, problem.New(object.Pod(nic.entry.Key.PodName()), reason, message))
}

// grant adds an address of a range to the grants, unless it is there already.
func (nic *adoptingNIC) grant(a netip.Addr, from staticrange.Range) {
	if !nic.want.Grants(a) && len(nic.want.Granted) < podnet.MaxAdopted {
		nic.want.Granted = append(nic.want.Granted, podnet.AdoptedAddress{Addr: netip.PrefixFrom(a, from.Subnet.Bits()), Gateway: from.Gateway})
	}
}

// Derive returns what to do about the adopted addresses of an attachment that may have a port.
func (ad *Adoptions) Derive(k rowgroup.Key, p *input.Pod, e input.Entry, network string) AdoptionOutcome {
	if !ad.enabled || p.VM == "" && e.Adoption.IsZero() {
		return AdoptionOutcome{}
	}
	nic := &adoptingNIC{pod: p, entry: e, holder: holderOf(e, network)}
	if p.VM != "" {
		nic.ranges = ad.ranges.ForNamespace(network, k.Namespace()).ForRequest(k.Namespace(), e.Static)
		ad.deriveGuest(nic)
	}
	upToDate := nic.want.IsZero() && e.Adoption.IsZero() || derivation.DeepEqual(&nic.want, e.Adoption)
	if !upToDate {
		nic.Edit = &derived.AdoptionEdit{MAC: e.MAC, Adoption: nic.want}
	}
	isNew := !ad.rows.Get(k).Present && (e.State == "" || p.Launcher.Awaited())
	nic.HoldsPort = nic.HoldsPort || isNew && !upToDate
	return nic.AdoptionOutcome
}

func (ad *Adoptions) deriveGuest(nic *adoptingNIC) {
	source, migrating := ad.networks.MigrationSource(nic.pod, nic.entry)
	// A grant outlasts its range, whether it is in the NIC's own entry or in that of its migration's source.
	needsRecords := ad.ranges.NeedsRecords(nic.holder.Network) || len(nic.entry.AdoptedGrants()) > 0 || len(source.AdoptedGrants()) > 0
	if !needsRecords && (nic.entry.Adoption.IsZero() || !ad.adopted.Synced) {
		return // nothing makes the controller read the store, so an offer is withdrawn without it
	}
	if !ad.adopted.Synced {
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
	nic.followRanges()
}

// followRanges gives the grants the gateways that their ranges have now, and reports those that have lost their range.
func (nic *adoptingNIC) followRanges() {
	for i, granted := range nic.want.Addrs() {
		from, err := nic.ranges.Adoptable(nic.holder.Namespace, granted.Addr())
		if err != nil {
			nic.report(podevent.StaticRangeMismatch, "the guest keeps its adopted address only until the VM stops: %v", err)
			continue
		}
		nic.want.Granted[i].Gateway = cmp.Or(from.Gateway, nic.ranges.GatewayFor(nic.holder.Namespace, granted.Addr()))
	}
}

// awaitRecords leaves an entry as it is while the store hasn't been read, and holds the port of a starting VM back.
func (ad *Adoptions) awaitRecords(nic *adoptingNIC) {
	e := nic.entry
	if !e.Adoption.IsZero() {
		nic.want = *e.Adoption
	}
	nic.HoldsPort = e.Adoption.IsZero() && !nic.pod.WasAttached(e) && !ad.rows.Get(e.Key).Present
	if err := ad.adopted.ReadErr; err != nil && (nic.HoldsPort || len(e.Claims().Addrs) > 0) {
		nic.report(podevent.AdoptionNotRecorded, "can't read the records of adopted addresses: %v", err)
	}
}

func (ad *Adoptions) runsGuest(p *input.Pod, e input.Entry) bool {
	return ad.objects.PodRunningGuest(p, "") == e.Key.PodName()
}

// inheritGrants gives a migration's target the grants of its source. In another namespace, it gets only those that the
// ranges allow there.
func (ad *Adoptions) inheritGrants(nic *adoptingNIC, source input.Entry) {
	for _, granted := range source.AdoptedGrants() {
		a := granted.Addr.Addr()
		err := ad.arbiter.CheckRecord(nic.entry, ad.adopted.Get(nic.holder.Network, a))
		if err == nil && source.Key.Namespace() != nic.holder.Namespace && !nic.entry.Adoption.Grants(a) {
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
func (ad *Adoptions) keepGrants(nic *adoptingNIC) {
	for _, granted := range nic.entry.AdoptedGrants() {
		err := ad.arbiter.CheckRecord(nic.entry, ad.adopted.Get(nic.holder.Network, granted.Addr.Addr()))
		if err == nil {
			nic.want.Granted = append(nic.want.Granted, granted)
		}
	}
}

// grantRecords grants the addresses that the NIC has adopted earlier, as far as the ranges still allow them. The record
// of a claimed address is new, and is left to answerClaim.
func (ad *Adoptions) grantRecords(nic *adoptingNIC) {
	e := nic.entry
	for _, r := range ad.adopted.HeldBy(nic.holder) {
		if err := ad.ranges.CheckNotVoid(r.Network, r.Namespace, r.Addr); err != nil && !nic.want.Grants(r.Addr) {
			nic.report(podevent.StaticRangeMismatch, "%v", err)
		}
		from, err := nic.ranges.Adoptable(nic.holder.Namespace, r.Addr)
		if err == nil && ad.checkUsable(nic, r.Addr) == nil && !slices.Contains(e.Claims().Addrs, r.Addr) {
			nic.grant(r.Addr, from)
		}
	}
}

// write makes a write the port's next one, unless it has one already or the record has a pending write.
func (ad *Adoptions) write(nic *adoptingNIC, verb derived.AdoptionVerb, r adopted.Record) {
	if err := ad.adopted.WriteError(grants.AddrOf(r)); err != nil {
		nic.report(podevent.AdoptionNotRecorded, "can't %s the record of %s: %v", verb, r.Addr, err)
	}
	if ad.adopted.PendingWrite(grants.AddrOf(r)) == nil && nic.Write == nil {
		nic.Write = &derived.AdoptionWrite{Verb: verb, Record: r}
	}
}

// putRecord records that the NIC has an address, in place of any previous holder.
func (ad *Adoptions) putRecord(nic *adoptingNIC, a netip.Addr) {
	r := adopted.Record{
		Holder:    nic.holder,
		Addr:      a,
		VM:        recordedVMName(nic.pod, nic.entry),
		Zone:      ad.objects.Zone,
		Adopted:   ad.derivations.Now().UTC().Truncate(time.Second),
		Secondary: isSecondary(nic.entry, a),
	}
	previous := ad.adopted.Get(r.Network, a)
	if previous == nil {
		ad.write(nic, derived.CreateRecord, r)
		return
	}
	r.Term = previous.Term + 1
	r.Version = previous.Version
	r.UID = previous.UID
	ad.write(nic, derived.UpdateRecord, r)
}

// recordedVMName returns the name by which a record knows a pod's VM. The pod's owner can put any text into the
// annotation that has the name, and a record is sent to all zones and quoted to other namespaces. So the pod's own name
// replaces one that no VM can have.
func recordedVMName(p *input.Pod, e input.Entry) string {
	if len(validation.IsDNS1123Subdomain(p.VM)) > 0 {
		return object.Pod(e.Key.PodName()).Name
	}
	return p.VM
}

// holderOf returns the holder of the addresses that an entry's NIC adopts.
func holderOf(e input.Entry, network string) adopted.Holder {
	return adopted.Holder{Network: network, Namespace: e.Key.Namespace(), MAC: e.MAC}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"maps"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Statuses computes the status of NetworkGrants. It reads no rows, so all zones get the same result.
type Statuses struct {
	failures *derivation.Failures
	ranges   *Ranges
	ports    *input.PortIndexes
	Usage    *Usage
	// selected holds the workloads of the grants with audit mode, by network.
	selected map[string]map[*grantVerdict]*selectedWorkloads

	// all holds the last status of each grant, and may still have those of deleted ones.
	all map[types.UID]v1alpha1.NetworkGrantStatus
	// stale holds the networks on which a status may have changed since the last call of TakeChanges.
	stale map[string]bool
}

// NewStatuses returns the Statuses of the grants in ranges.
func NewStatuses(in input.Facts, ranges *Ranges, records *AdoptionRecords) *Statuses {
	gs := &Statuses{
		failures: in.Failures,
		ranges:   ranges,
		ports:    in.Ports,
		selected: map[string]map[*grantVerdict]*selectedWorkloads{},
		all:      map[types.UID]v1alpha1.NetworkGrantStatus{},
		stale:    map[string]bool{},
	}
	gs.Usage = newUsage(ranges, records, gs.usageChanged)
	return gs
}

// usageChanged discards the statuses that count an address.
func (gs *Statuses) usageChanged(at AddrOnNetwork) {
	for _, v := range gs.ranges.verdicts[at.Network] {
		if v.hasStatus && v.item.Ranges.Contains(at.Addr) {
			v.hasStatus = false
			gs.stale[at.Network] = true
		}
	}
}

// RangesChanged discards the statuses that a merge has made wrong. The grants that it has checked have none.
func (gs *Statuses) RangesChanged(network string, change ListChange) {
	if change.isGeneral || len(gs.ranges.verdicts[network]) == 0 {
		gs.invalidate(network)
		return
	}
	gs.Usage.rangesChanged(network, change.ranges)
	gs.stale[network] = true
}

// invalidate discards all statuses on a network.
func (gs *Statuses) invalidate(network string) {
	gs.Usage.invalidate(network)
	for _, v := range gs.ranges.verdicts[network] {
		v.hasStatus = false
	}
	gs.stale[network] = true
}

// IsDue reports whether TakeChanges may have something new.
func (gs *Statuses) IsDue() bool { return len(gs.stale) > 0 && gs.Usage.isKnown() }

// Take returns the status of all grants.
func (gs *Statuses) Take() map[types.UID]v1alpha1.NetworkGrantStatus {
	gs.TakeChanges()
	return maps.Clone(gs.all)
}

// TakeChanges computes the missing statuses and returns them. A deleted grant has the value nil.
func (gs *Statuses) TakeChanges() map[types.UID]*v1alpha1.NetworkGrantStatus {
	changes := map[types.UID]*v1alpha1.NetworkGrantStatus{}
	for network := range gs.stale {
		affected := func() []object.Ref { return gs.ranges.objectsOf(network) }
		_ = gs.failures.Contain(derivation.Task{Work: derivation.WorkStatus, Subject: network}, affected, func() { gs.update(network, changes) }) // TakeFailures reports it
	}
	clear(gs.stale)
	if len(gs.all) > len(gs.ranges.grants) {
		gs.forgetDeleted(changes)
	}
	return changes
}

func (gs *Statuses) forgetDeleted(changes map[types.UID]*v1alpha1.NetworkGrantStatus) {
	exists := map[types.UID]bool{}
	for _, g := range gs.ranges.grants {
		exists[g.uid] = true
	}
	for uid := range gs.all {
		if !exists[uid] {
			delete(gs.all, uid)
			changes[uid] = nil
		}
	}
}

// update computes the missing statuses on a network, and adds them to changes.
func (gs *Statuses) update(network string, changes map[types.UID]*v1alpha1.NetworkGrantStatus) {
	gs.followWorkloads(network)
	verdicts := gs.ranges.verdicts[network]
	if len(verdicts) == 0 {
		return
	}
	used := gs.Usage.on(network)
	links := gs.ranges.Outline(network).Links
	reserved := slices.DeleteFunc(sortedDistinct(links.Reserved()), func(a netip.Addr) bool {
		_, isUsed := slices.BinarySearchFunc(used, a, netip.Addr.Compare)
		return isUsed
	})
	for _, v := range verdicts {
		if !v.hasStatus {
			status := v.status(links, used, reserved, gs.selected[network][v])
			gs.all[v.grant.uid] = status
			changes[v.grant.uid] = &status
			v.hasStatus = true
		}
	}
}

func sortedDistinct(addrs []netip.Addr) []netip.Addr {
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// status returns the status of a grant. reserved holds the unused addresses that no workload can get. selected is nil
// unless the grant is in effect and has audit mode.
func (v *grantVerdict) status(links staticrange.Ranges, used, reserved []netip.Addr, selected *selectedWorkloads) v1alpha1.NetworkGrantStatus {
	ranges := v.item.Ranges
	status := v1alpha1.NetworkGrantStatus{Network: v.item.Network, NetworkAttachmentDefinition: v.confirmedNAD, Ranges: derivation.FirstFew(ranges), Used: ranges.Count(used)}
	ready := metav1.Condition{
		Type:               v1alpha1.ConditionReady,
		Status:             metav1.ConditionFalse,
		Reason:             v.reason,
		Message:            plaintext.Line(v.message(selected)),
		ObservedGeneration: v.grant.generation,
	}
	status.PortSecurity = v.grant.RecordedMode
	if selected != nil {
		status.Workloads = new(int64(len(selected.attachments)))
	}
	if v.item.Err == nil {
		status.PortSecurity = v.grant.Mode
		ready.Status = metav1.ConditionTrue
		status.Free = ranges.Size() - status.Used - ranges.Count(reserved)
		status.Reserved = podnet.Texts(ranges.ReservedBy(links))
	}
	status.Conditions = []metav1.Condition{ready}
	return status
}

// message returns the message of the condition Ready.
func (v *grantVerdict) message(selected *selectedWorkloads) string {
	if v.item.Err != nil {
		return v.item.Err.Error()
	}
	if len(v.item.Namespaces) == 0 {
		return "spec.namespaceSelector selects no namespace"
	}
	message := "granted to " + derivation.FirstFew(v.item.Namespaces)
	missing := slices.Clone(v.missing)
	for _, typo := range v.typos {
		message += "; " + typo.String()
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == typo.written })
	}
	if len(missing) > 0 {
		message += "; there is no namespace " + derivation.FirstFew(missing)
	}
	if v.nadErr != nil {
		message += "; check " + v.nadErr.Error()
	}
	switch {
	case selected == nil || len(selected.attachments) > 0:
		return message
	case v.item.AuditedPods.Empty():
		return message + "; audit mode selects no workload on the network"
	}
	return message + "; spec.podSelector (" + v.item.AuditedPods.String() + ") selects no workload on the network"
}

// InvalidateAll makes the statuses due.
func (gs *Statuses) InvalidateAll() {
	for network := range gs.ranges.grantsByNetwork {
		gs.invalidate(network)
	}
}

// Usage follows which addresses are granted to a workload, or kept for a stopped VM. It collects those of a network
// when it is first asked, and then follows them one by one.
type Usage struct {
	ranges  *Ranges
	adopted *AdoptionRecords
	changed func(AddrOnNetwork)

	// granted holds how many entries are granted an address, by NAD.
	granted map[string]map[netip.Addr]int
	// used holds the sorted addresses of the networks that are followed.
	used map[string][]netip.Addr
}

func newUsage(ranges *Ranges, records *AdoptionRecords, changed func(AddrOnNetwork)) *Usage {
	return &Usage{
		ranges:  ranges,
		adopted: records,
		changed: changed,
		granted: map[string]map[netip.Addr]int{},
		used:    map[string][]netip.Addr{},
	}
}

// isKnown returns false while the records are awaited, unless these can't be read.
func (u *Usage) isKnown() bool { return !u.adopted.Awaited() || u.adopted.ReadErr != nil }

// on returns the sorted addresses that are used on a network. The caller must not keep or change them.
func (u *Usage) on(network string) []netip.Addr {
	used, isFollowed := u.used[network]
	if isFollowed {
		return used
	}
	for a := range u.adopted.byNetwork.Peek(network) {
		if u.isKept(AddrOnNetwork{network, a}) {
			used = append(used, a)
		}
	}
	for nad := range u.ranges.nadsByNetwork[network] {
		used = slices.AppendSeq(used, maps.Keys(u.granted[nad]))
	}
	u.used[network] = sortedDistinct(used)
	return u.used[network]
}

// invalidate has the addresses of a network collected again.
func (u *Usage) invalidate(network string) {
	delete(u.used, network)
}

// nadMoved looks at the addresses of a NAD again, on its old and new network.
func (u *Usage) nadMoved(nad, old, now string) {
	for a := range u.granted[nad] {
		u.Update(AddrOnNetwork{old, a})
		u.Update(AddrOnNetwork{now, a})
	}
}

// rangesChanged looks at the recorded addresses in some ranges again.
func (u *Usage) rangesChanged(network string, ranges staticrange.Ranges) {
	if len(ranges) == 0 {
		return
	}
	for a := range u.adopted.byNetwork.Peek(network) {
		if ranges.Contains(a) {
			u.Update(AddrOnNetwork{network, a})
		}
	}
}

// countEntry adds the granted addresses of an entry if n is 1, and removes them if n is -1.
func (u *Usage) countEntry(e input.Entry, n int) {
	if e.Static == nil && e.Adoption.IsZero() {
		return
	}
	nad := e.Key.NAD()
	for _, a := range e.GrantedAddrs() {
		before := u.granted[nad][a]
		collections.Put(u.granted, nad, a, before+n)
		if before+n == 0 {
			collections.Delete(u.granted, nad, a)
		}
		if before == 0 || before+n == 0 {
			u.Update(AddrOnNetwork{u.ranges.NetworkOfNAD(nad), a})
		}
	}
}

// Update looks at one address again.
func (u *Usage) Update(at AddrOnNetwork) {
	used, isFollowed := u.used[at.Network]
	if !isFollowed {
		return
	}
	i, wasUsed := slices.BinarySearchFunc(used, at.Addr, netip.Addr.Compare)
	switch isUsed := u.isKept(at) || u.isGranted(at); {
	case isUsed == wasUsed:
		return
	case isUsed:
		u.used[at.Network] = slices.Insert(used, i, at.Addr)
	default:
		u.used[at.Network] = slices.Delete(used, i, i+1)
	}
	u.changed(at)
}

// isKept reports whether an address has a record, in an open range or a void item of its network.
func (u *Usage) isKept(at AddrOnNetwork) bool {
	if u.adopted.byAddr.Peek(at) == nil {
		return false
	}
	mayContain := func(it staticrange.Item) bool { return it.MayContain(at.Addr) }
	return u.ranges.IsOpen(at.Network, at.Addr) || slices.ContainsFunc(u.ranges.lists.void.Peek(at.Network), mayContain)
}

func (u *Usage) isGranted(at AddrOnNetwork) bool {
	for nad := range u.ranges.nadsByNetwork[at.Network] {
		if u.granted[nad][at.Addr] > 0 {
			return true
		}
	}
	return false
}

// workload is a pod, or a VM with all its pods.
type workload struct {
	namespace, name string
	isVM            bool
}

// selectedWorkloads follows the workloads of all zones that a grant selects for audit mode. They are collected when the
// grant changes, and then followed one by one.
type selectedWorkloads struct {
	// item is the version of the grant for which they were collected.
	item *staticrange.Item
	// attachments holds how many attachments each workload has on the network.
	attachments map[workload]int
}

// add counts an attachment on the grant's network if n is 1, and removes it if n is -1.
func (s *selectedWorkloads) add(p *input.Pod, e input.Entry, n int) {
	if !s.item.AuditedPods.Matches(labels.Set(p.Labels)) || !slices.Contains(s.item.Namespaces, p.Namespace) {
		return
	}
	w := workload{namespace: p.Namespace, name: e.Key.Pod()}
	if p.VM != "" {
		w = workload{namespace: p.Namespace, name: p.VM, isVM: true}
	}
	s.attachments[w] += n
	if s.attachments[w] == 0 {
		delete(s.attachments, w)
	}
}

// followWorkloads makes selected match the grants that are in effect on a network.
func (gs *Statuses) followWorkloads(network string) {
	known := map[*staticrange.Item]*selectedWorkloads{}
	for _, s := range gs.selected[network] {
		known[s.item] = s
	}
	delete(gs.selected, network)
	for _, v := range gs.ranges.verdicts[network] {
		if v.item.Err != nil || v.item.AuditedPods == nil {
			continue
		}
		if known[v.item] == nil {
			known[v.item] = gs.collectWorkloads(v.item)
		}
		collections.Put(gs.selected, network, v, known[v.item])
	}
}

func (gs *Statuses) collectWorkloads(item *staticrange.Item) *selectedWorkloads {
	s := &selectedWorkloads{item: item, attachments: map[workload]int{}}
	for nad := range gs.ranges.nadsByNetwork[item.Network] {
		for k := range gs.ports.OnNAD(nad) {
			if !slices.Contains(item.Namespaces, k.Namespace()) {
				continue // without unpacking the pod
			}
			if p, e, ok := gs.ranges.objects.EntryOf(k); ok {
				s.add(p, e, +1)
			}
			gs.ranges.objects.Pods.ReleaseRecent()
		}
	}
	return s
}

// CountEntry adds a valid entry of an active pod to the counts of the grants if n is 1, and removes it if n is -1.
func (gs *Statuses) CountEntry(p *input.Pod, e input.Entry, n int) {
	gs.Usage.countEntry(e, n)
	if len(gs.selected) == 0 {
		return
	}
	network := gs.ranges.NetworkOfNAD(e.Key.NAD())
	for v, s := range gs.selected[network] {
		before := len(s.attachments)
		s.add(p, e, n)
		if len(s.attachments) != before {
			v.hasStatus = false
			gs.stale[network] = true
		}
	}
}

// NADMoved has the addresses and workloads of a NAD counted on its new network instead of its old one.
func (gs *Statuses) NADMoved(nad, old, now string) {
	gs.Usage.nadMoved(nad, old, now)
	if gs.ports.HasPortsOnNAD(nad) {
		gs.forgetWorkloads(old)
		gs.forgetWorkloads(now)
	}
}

func (gs *Statuses) forgetWorkloads(network string) {
	for v := range gs.selected[network] {
		v.hasStatus = false
		gs.stale[network] = true
	}
	delete(gs.selected, network)
}

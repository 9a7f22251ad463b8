// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"maps"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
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
		status.Reserved = podnet.Texts(ranges.Ceded(links))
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

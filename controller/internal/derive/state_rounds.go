// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// BeginRound sets the current time for all derivations, and marks the groups of rows that were waiting for this time as
// due to be derived again.
func (st *State) BeginRound(now time.Time) {
	clear(st.podPorts.derived)
	st.objects.pods.releaseRecent()
	st.derivations.Advance(now)
}

// DeriveDue runs the derivations that changes have marked as due. When an input such as a pod changes, everything that
// was derived from it becomes due to run again. The results are inputs of other derivations, so more derivations can
// become due. DeriveDue returns when none is left.
//
// It derives in this order: which NADs are served, which policies apply to each network, and to which port groups and
// address sets each port belongs. Rows come last: DeriveDue only adds their groups to keys, and the controller's loop
// compares them with the database.
func (st *State) DeriveDue(keys map[rowgroup.Key]bool) {
	d := st.derivations
	st.adopted.beginWait(st.objects.pods.parsed)
	for k := range keys {
		d.MarkDue(k)
	}
	for d.HasDue() {
		if d.IsDue(rowgroup.NADStatus()) {
			_ = st.run(workDerive, rowgroup.NADStatus(), st.networks.updateNADStatus)
			continue
		}
		due := d.TakeDue()
		for k := range due { // policies come first, so that no port is derived with only some of them
			if k.IsCompile() {
				_ = st.run(workDerive, k, func() { st.policies.compile(k.PolicyObject()) })
			}
		}
		for _, k := range rowgroup.Sorted(due) {
			if k.HasRows() {
				keys[k] = true
			}
			if k.Kind == rowgroup.KindAdoption {
				_ = st.run(workDerive, k, func() { st.adoptions.maintain(k) })
			}
			if k.Kind == rowgroup.KindNodeAddresses {
				_ = st.run(workDerive, k, func() { st.learner.updateNodeAddressSet(k) })
			}
			if k.Kind == rowgroup.KindRemotePorts {
				_ = st.run(workDerive, k, func() { st.remote.beginNeeded(k) })
			}
			if k.IsPort() || k.Kind == rowgroup.KindSelection && d.Has(k) {
				st.deriveMemberships(k.Port(), keys)
			}
		}
	}
}

// deriveMemberships derives the port groups and address sets that a port belongs to. A change to these doesn't affect
// the port's own row, unless the row doesn't exist yet: its creation may have been waiting for a port group.
func (st *State) deriveMemberships(port rowgroup.Key, keys map[rowgroup.Key]bool) {
	if st.derivations.IsDue(port) || !st.rows.Get(port).present {
		keys[port] = true
	}
	st.setMemberships(port)
}

// UpdateMemberships derives again which port groups and address sets the ports in keys belong to, for those whose
// inputs have changed since DeriveDue. An earlier transaction of the round may have freed an address for them. It must
// be called before Derive, after which a port is no longer due.
func (st *State) UpdateMemberships(keys []rowgroup.Key) {
	for _, k := range keys {
		if k.IsPort() && st.derivations.IsDue(k) {
			st.setMemberships(k)
		}
	}
}

func (st *State) setMemberships(port rowgroup.Key) {
	err := st.run(workMemberships, port, func() {
		st.members.replaceForPort(port, st.membershipsOf(port))
		st.leases.beginTrackingLease(port)
	})
	if err != nil {
		st.derivations.Run(port, func() {
			_ = st.failures.catcher.Do(workMemberships, "the stand-in of "+port.String(), func() { // the port has a problem already
				st.members.replaceForPort(port, st.strictestMemberships(port))
			})
		})
	}
}

// Derive derives the rows of the port, network or policy with key k, and passes them to plan, which reports whether
// something has to be written. Whatever plan reads from the State becomes a dependency of these rows, so they are
// derived again when that changes. Derive returns an error after a panic, and the rows must then stay as they are.
func (st *State) Derive(k rowgroup.Key, plan func(Outcome) (write bool)) error {
	return st.run(workPlan, k, func() {
		out := st.desiredRows(k)
		if !plan(out) && st.needsNoMoreRows(k, out) {
			st.derivations.End(k)
			st.derivations.End(rowgroup.Selection(k))
			st.objects.pods.release(k.PodName())
		}
	})
}

// Keys returns the keys of all ports, networks, policies and the like that have or want rows.
func (st *State) Keys() map[rowgroup.Key]bool {
	keys := map[rowgroup.Key]bool{}
	for k := range st.derivations.Keys() {
		if k.HasRows() {
			keys[k] = true
		}
	}
	return keys
}

// HasDue reports whether any input has changed, so that the controller's loop has something to derive.
func (st *State) HasDue() bool { return st.derivations.HasDue() }

// DueAt schedules the rows with key k to be derived again at time t, unless they are already scheduled for an earlier
// time.
func (st *State) DueAt(k rowgroup.Key, t time.Time) { st.derivations.DueAt(k, t) }

// NextDue returns the earliest time at which any rows are scheduled to be derived again. ok is false if none are.
func (st *State) NextDue() (t time.Time, ok bool) { return st.derivations.NextDue() }

// membershipsOf returns what a port is a member of. A new membership for ports of other zones must also be covered by
// remotePorts.neededLabels.
func (st *State) membershipsOf(k rowgroup.Key) []membership {
	out := st.selections.policyMemberships(k)
	p, e, ok := st.objects.annotationEntryOf(k)
	h := st.rows.Get(k)
	network, known := h.network, false
	if r := st.networks.nadStatusOfPort(k); ok && r.conf != nil && st.objects.locationOf(p) != onUnknownNode {
		network, known = r.network, true
	}
	if p == nil || network == "" {
		return out
	}
	mayOpen := e.guestSetsIPv4() || e.maxStations() > 0
	if mayOpen && st.objects.locationOf(p) == inOurZone || p.vm != "" && h.asForwarded().needsAntiSpoofingACLs() || h.openStations != "" {
		out = append(out, st.guards.addressSetsOfGuestPort(k, e, network)...)
	}
	if known {
		out = append(out, st.nodePorts.daemonPortMemberships(k, p, network)...)
	}
	if ok {
		out = append(out, st.answers.groupsOfAnsweredPort(k, p, e, network)...)
	}
	return append(out, st.guards.reservedAddressMembers(k, p, e, network, known)...)
}

// desiredRows returns the rows that the port, network or policy with key k should have. It depends on the State alone.
func (st *State) desiredRows(k rowgroup.Key) (out Outcome) {
	if k.IsSlots() {
		return st.guards.desiredGuestACLPool(k) // these rows already include their members
	}
	switch k.Kind {
	case rowgroup.KindNetwork:
		out = st.switches.desiredNetwork(k)
	case rowgroup.KindPort:
		out = st.podPorts.desiredPort(k)
		if bug := st.failures.failed[task{workMemberships, k.String()}]; bug != nil {
			out = st.podPorts.failedPort(k, bug) // it must not be created or opened without its port groups
		}
		out.Record = st.records.recordEdit(k, out)
	case rowgroup.KindNodePort:
		out = st.nodePorts.desiredDaemonPort(k)
	case rowgroup.KindPolicy:
		out = st.policies.desiredPolicy(k)
	case rowgroup.KindDeny:
		out = st.policies.desiredDefaultDeny(k)
	case rowgroup.KindSet:
		out = st.policies.desiredAddressSet(k)
	case rowgroup.KindQoS:
		out = st.policies.desiredQoS(k)
		out.Problems = st.policies.incompleteAddressSetProblems(k)
	case rowgroup.KindOptions:
		out = st.answers.desiredOptions(k)
	case rowgroup.KindLease:
		out = st.leases.desiredLease(k)
	}
	out.Keep = out.Keep || out.Rows.Empty() && st.isKeptForFailedQoS(k)
	out.Rows = st.logging.withACLLogging(k, out.Rows)
	st.members.fillMembers(&out.Rows)
	return out
}

// needsNoMoreRows reports whether the port, network or policy with key k has no rows and will get none, so that its
// derivation can end. Having no rows is not enough: a QoS that selects no address yet, for example, may get some later.
func (st *State) needsNoMoreRows(k rowgroup.Key, now Outcome) bool {
	if st.rows.Peek(k).present || now.Keep || !now.Rows.Empty() || now.Publish != nil {
		return false
	}
	switch p := st.objects.pods.Peek(k.PodName()); {
	case k.IsPort() && p != nil:
		_, wanted := p.entry(k)
		return !wanted || st.remote.isUnneeded(k)
	case k.Kind == rowgroup.KindQoS:
		return st.policies.compiled.Peek(k).object == nil
	}
	return true
}

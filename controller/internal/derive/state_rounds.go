// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// BeginRound sets the current time for all derivations, and marks the groups of rows that were waiting for this time as
// due to be derived again.
func (st *State) BeginRound(now time.Time) {
	clear(st.derivedPorts)
	st.in.Objects.Pods.ReleaseRecent()
	st.in.Derivations.Advance(now)
}

// DeriveDue runs the derivations that changes have marked as due. When an input such as a pod changes, everything that
// was derived from it becomes due to run again. The results are inputs of other derivations, so more derivations can
// become due. DeriveDue returns when none is left.
//
// It derives in this order: which NADs are served, which subnets the nodes have, which policies apply to each network, and to which port groups and
// address sets each port belongs. Rows come last: DeriveDue only adds their groups to keys, and the controller's loop
// compares them with the database.
func (st *State) DeriveDue(keys map[rowgroup.Key]bool) {
	d := st.in.Derivations
	st.adopted.BeginWait(st.in.Objects.Pods.Parsed)
	for k := range keys {
		d.MarkDue(k)
	}
	for d.HasDue() {
		if d.IsDue(rowgroup.NADStatus()) {
			_ = st.run(derivation.WorkDerive, rowgroup.NADStatus(), st.networks.UpdateNADStatus)
			continue
		}
		due := d.TakeDue()
		for k := range due { // policies come first, so that no port is derived with only some of them
			if k.IsCompile() {
				_ = st.run(derivation.WorkDerive, k, func() { st.policies.Compile(k.PolicyObject()) })
			}
			if k.Kind == rowgroup.KindNodeSubnets {
				_ = st.run(derivation.WorkDerive, k, func() { st.networks.UpdateNodeSubnets(k) })
			}
		}
		for _, k := range rowgroup.Sorted(due) {
			if k.HasRows() {
				keys[k] = true
			}
			if k.Kind == rowgroup.KindAdoption {
				_ = st.run(derivation.WorkDerive, k, func() { st.adoptions.Maintain(k) })
			}
			if k.Kind == rowgroup.KindNodeAddresses {
				_ = st.run(derivation.WorkDerive, k, func() { st.learner.UpdateNodeAddressSet(k) })
			}
			if k.Kind == rowgroup.KindRemotePorts {
				_ = st.run(derivation.WorkDerive, k, func() { st.remote.beginNeeded(k) })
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
	if st.in.Derivations.IsDue(port) || !st.in.Rows.Get(port).Present {
		keys[port] = true
	}
	st.setMemberships(port)
}

// UpdateMemberships derives again which port groups and address sets the ports in keys belong to, for those whose
// inputs have changed since DeriveDue. An earlier transaction of the round may have freed an address for them. It must
// be called before Derive, after which a port is no longer due.
func (st *State) UpdateMemberships(keys []rowgroup.Key) {
	for _, k := range keys {
		if k.IsPort() && st.in.Derivations.IsDue(k) {
			st.setMemberships(k)
		}
	}
}

func (st *State) setMemberships(port rowgroup.Key) {
	err := st.run(derivation.WorkMemberships, port, func() {
		st.in.Members.ReplaceForPort(port, st.membershipsOf(port))
		st.leases.BeginTrackingLease(port)
	})
	if err != nil {
		st.in.Derivations.Run(port, func() {
			_ = st.in.Failures.Catcher.Do(derivation.WorkMemberships, "the stand-in of "+port.String(), func() { // the port has a problem already
				st.in.Members.ReplaceForPort(port, st.guards.StrictestMemberships(port))
			})
		})
	}
}

// Derive derives the rows of the port, network or policy with key k, and passes them to plan, which reports whether
// something has to be written. Whatever plan reads from the State becomes a dependency of these rows, so they are
// derived again when that changes. Derive returns an error after a panic, and the rows must then stay as they are.
func (st *State) Derive(k rowgroup.Key, plan func(derived.Outcome) (write bool)) error {
	return st.run(derivation.WorkPlan, k, func() {
		out := st.desiredRows(k)
		if !plan(out) && st.needsNoMoreRows(k, out) {
			st.in.Derivations.End(k)
			st.in.Derivations.End(rowgroup.Selection(k))
			st.in.Objects.Pods.Release(k.PodName())
		}
	})
}

// Keys returns the keys of all ports, networks, policies and the like that have or want rows.
func (st *State) Keys() map[rowgroup.Key]bool {
	keys := map[rowgroup.Key]bool{}
	for k := range st.in.Derivations.Keys() {
		if k.HasRows() {
			keys[k] = true
		}
	}
	return keys
}

// HasDue reports whether any input has changed, so that the controller's loop has something to derive.
func (st *State) HasDue() bool { return st.in.Derivations.HasDue() }

// DueAt schedules the rows with key k to be derived again at time t, unless they are already scheduled for an earlier
// time.
func (st *State) DueAt(k rowgroup.Key, t time.Time) { st.in.Derivations.DueAt(k, t) }

// NextDue returns the earliest time at which any rows are scheduled to be derived again. ok is false if none are.
func (st *State) NextDue() (t time.Time, ok bool) { return st.in.Derivations.NextDue() }

// membershipsOf returns what a port is a member of. A new membership for ports of other zones must also be covered by
// remotePorts.neededLabels.
func (st *State) membershipsOf(k rowgroup.Key) []nbrows.Membership {
	out := st.selections.Memberships(k)
	p, e, ok := st.in.Objects.EntryOf(k)
	h := st.in.Rows.Get(k)
	network, known := h.Network, false
	if r := st.networks.NADStatusOfPort(k); ok && r.Conf != nil && st.in.Objects.LocationOf(p) != input.OnUnknownNode {
		network, known = r.Network, true
	}
	if p == nil || network == "" {
		return out
	}
	mayOpen := e.GuestSetsIPv4() || e.MaxStations() > 0
	if mayOpen && st.in.Objects.LocationOf(p) == input.InOurZone || p.VM != "" && h.AsForwarded().NeedsAntiSpoofingACLs() || h.OpenStations != "" {
		out = append(out, st.guards.AddressSetsOfGuestPort(k, e, network)...)
	}
	if e.Audit.IsActive() || h.Audited {
		out = append(out, st.guards.GroupsOfAuditedPort(k, network, out)...)
	}
	if known {
		out = append(out, st.nodePorts.Memberships(k, p, network)...)
	}
	if ok {
		out = append(out, st.answers.GroupsOfAnsweredPort(k, p, e, network)...)
	}
	return append(out, st.guards.ReservedAddressMembers(k, p, e, network, known)...)
}

// desiredRows returns the rows that the port, network or policy with key k should have. It depends on the State alone.
func (st *State) desiredRows(k rowgroup.Key) (out derived.Outcome) {
	if k.IsSlots() {
		return st.guards.DesiredGuestACLPool(k) // these rows already include their members
	}
	switch k.Kind {
	case rowgroup.KindNetwork:
		out = st.switches.DesiredNetwork(k)
	case rowgroup.KindPort:
		out = st.podPorts.DesiredPort(k)
		if bug := st.in.Failures.Of(derivation.Task{Work: derivation.WorkMemberships, Subject: k.String()}); bug != nil {
			out = st.podPorts.FailedPort(k, bug) // it must not be created or opened without its port groups
		}
		out.Record = st.records.RecordEdit(k, out)
	case rowgroup.KindTransit:
		out = st.switches.DesiredTransit(k)
	case rowgroup.KindNodePort:
		out = st.nodePorts.Desired(k)
	case rowgroup.KindPolicy:
		out = st.policies.DesiredPolicy(k)
	case rowgroup.KindDeny:
		out = st.policies.DesiredDefaultDeny(k)
	case rowgroup.KindSet:
		out = st.policies.DesiredAddressSet(k)
	case rowgroup.KindQoS:
		out = st.policies.DesiredQoS(k)
		out.Problems = st.policies.IncompleteAddressSetProblems(k)
	case rowgroup.KindOptions:
		out = st.answers.DesiredOptions(k)
	case rowgroup.KindLease:
		out = st.leases.DesiredLease(k)
	}
	out.Keep = out.Keep || out.Rows.Empty() && st.policies.IsKeptForFailedQoS(k)
	out.Rows = st.logging.WithACLLogging(k, out.Rows)
	st.in.Members.FillMembers(&out.Rows)
	return out
}

// needsNoMoreRows reports whether the port, network or policy with key k has no rows and will get none, so that its
// derivation can end. Having no rows is not enough: a QoS that selects no address yet, for example, may get some later.
func (st *State) needsNoMoreRows(k rowgroup.Key, now derived.Outcome) bool {
	if st.in.Rows.Peek(k).Present || now.Keep || !now.Rows.Empty() || now.Publish != nil {
		return false
	}
	switch p := st.in.Objects.Pods.Peek(k.PodName()); {
	case k.IsPort() && p != nil:
		_, wanted := p.Entry(k)
		return !wanted || st.remote.isUnneeded(k)
	case k.Kind == rowgroup.KindQoS:
		return !st.policies.Applies(k)
	}
	return true
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// SetClusterNetwork stores a ClusterUserDefinedNetwork, and returns its problems. nil means that it is gone.
func (st *State) SetClusterNetwork(name string, from *unstructured.Unstructured) (problems []problem.Problem) {
	return st.ranges.SetClusterNetwork(name, from)
}

// SetGrant stores a NetworkGrant; nil means that it is gone.
func (st *State) SetGrant(name string, from *unstructured.Unstructured) {
	st.ranges.SetGrant(name, from)
}

// SetRangesForbidden records whether the controller lacks the right to list a kind of object that can have static ranges.
func (st *State) SetRangesForbidden(kind string, isForbidden bool) {
	st.ranges.SetForbidden(kind, isForbidden)
	st.adopted.Needed = st.adopted.Needed || isForbidden
}

// UpdateRanges applies the stored objects to the static ranges, and reports whether these may have changed. Call it
// before DeriveDue.
func (st *State) UpdateRanges() (changed bool) {
	changes := st.ranges.Merge()
	for network, change := range changes {
		st.adopted.Needed = st.adopted.Needed || st.ranges.NeedsRecords(network) || st.ranges.HasMisplaced()
		st.grantStatus.RangesChanged(network, change)
	}
	return len(changes) > 0
}

// StaticRangeMistakes returns what is wrong with Options.StaticRanges, given the present NADs.
func (st *State) StaticRangeMistakes() []string { return st.ranges.SettingsMistakes() }

// GrantProblems returns the problems of all NetworkGrants, as of the last UpdateRanges.
func (st *State) GrantProblems() []problem.Problem { return st.ranges.GrantProblems() }

// GrantStatusesDue reports whether TakeGrantStatuses may return something new.
func (st *State) GrantStatusesDue() bool { return st.grantStatus.IsDue() }

// InvalidateGrantStatuses makes the statuses due.
func (st *State) InvalidateGrantStatuses() {
	st.grantStatus.InvalidateAll()
}

// TakeGrantStatuses returns the status of all NetworkGrants.
func (st *State) TakeGrantStatuses() map[types.UID]v1alpha1.NetworkGrantStatus {
	return st.grantStatus.Take()
}

// TakeGrantStatusChanges is like TakeGrantStatuses, but returns only the statuses that were invalidated or may have changed
// since the last call of either. A deleted grant has the value nil.
func (st *State) TakeGrantStatusChanges() map[types.UID]*v1alpha1.NetworkGrantStatus {
	return st.grantStatus.TakeChanges()
}

// ReviewRequests says for each request whether a grant could allow it. The ports may be in any zone.
func (st *State) ReviewRequests(requests []evidence.GrantRequest) []evidence.GrantReview {
	reviews := make([]evidence.GrantReview, len(requests))
	for i, r := range requests {
		k := rowgroup.Port(r.NADKey, r.Namespace, r.Pod)
		if refusal := st.ReviewRequest(k, &r.Static); refusal != nil {
			reviews[i] = evidence.GrantReview{Refusal: refusal, LacksGrant: st.ProposeGrant(k, &r.Static) != nil, Subnets: st.GrantedSubnets(k)}
			reviews[i].Gateways = st.ranges.Gateways(st.NetworkOf(k))
			reviews[i].IsGranted = st.IsGranted(k, &r.Static)
		}
	}
	return reviews
}

// IsGranted reports whether the present grants allow a port's request.
func (st *State) IsGranted(k rowgroup.Key, request *podnet.Static) bool {
	return st.Serves(k.NAD()) && st.ranges.Allow(st.NetworkOf(k), k.Namespace(), request)
}

// GrantedSubnets returns the subnets that the grants of a port's network name.
func (st *State) GrantedSubnets(k rowgroup.Key) []netip.Prefix {
	return st.ranges.Subnets(st.NetworkOf(k))
}

// NeedsAdoptions reports whether the caller has to watch the store of adopted addresses. Once true, it stays so.
func (st *State) NeedsAdoptions() bool { return st.adopted.Needed }

// SetAdoptions replaces all records of adopted addresses, which are given by the names of their Leases.
func (st *State) SetAdoptions(records map[string]*adopted.Record) {
	st.adopted.ReplaceAll(records)
	st.InvalidateGrantStatuses()
}

// SetAdoption stores the record in a Lease; nil means that it is gone. Calls must be in the order of the store's watch.
func (st *State) SetAdoption(name string, r *adopted.Record) {
	at := st.adopted.Set(name, r)
	st.grantStatus.Usage.Update(at)
}

// SetAdoptionsError records why SetAdoptions hasn't been called yet.
func (st *State) SetAdoptionsError(err error) { st.adopted.SetReadError(err) }

// TakeAdoptionWrites returns the writes that DeriveDue has found the records to need. Those of a port are in its Outcome.
func (st *State) TakeAdoptionWrites() []*derived.AdoptionWrite {
	return st.adoptions.TakeWrites()
}

// BeginAdoptionWrite records that the caller is about to make a write.
func (st *State) BeginAdoptionWrite(w *derived.AdoptionWrite) { st.adopted.BeginWrite(w) }

// EndAdoptionWrite records the result of a write, and reports whether it is a failure that is worth logging.
func (st *State) EndAdoptionWrite(w *derived.AdoptionWrite, err error) (failed bool) {
	return st.adopted.EndWrite(w, err)
}

// AdoptionMetrics returns the collector that counts adopted addresses. The collector is safe for concurrent use.
func (st *State) AdoptionMetrics() prometheus.Collector { return st.adopted.Gauge }

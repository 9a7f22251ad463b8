// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
)

// grantStatuses computes the status of NetworkGrants. It reads no rows, so all zones get the same result.
type grantStatuses struct {
	ranges  *staticRanges
	adopted *adoptionRecords

	// granted holds how many entries are granted an address, by NAD.
	granted map[string]map[netip.Addr]int
	// stale means that a status may have changed since the last call of take.
	stale bool
}

func newGrantStatuses(st *State) *grantStatuses {
	return &grantStatuses{ranges: st.ranges, adopted: st.adopted, granted: map[string]map[netip.Addr]int{}}
}

// countEntry adds the granted addresses of an entry if n is 1, and removes them if n is -1.
func (gs *grantStatuses) countEntry(e annotationEntry, n int) {
	if e.static == nil && e.adoption.IsZero() {
		return
	}
	nad := e.key.NAD()
	for _, a := range e.grantedAddrs() {
		before := gs.granted[nad][a]
		collections.Put(gs.granted, nad, a, before+n)
		if before+n == 0 {
			collections.Delete(gs.granted, nad, a)
		}
		gs.stale = gs.stale || before == 0 || before+n == 0
	}
}

// isDue reports whether take may have something new. The counts wait for the records, unless these can't be read.
func (gs *grantStatuses) isDue() bool {
	return gs.stale && len(gs.ranges.grants) > 0 && (!gs.adopted.awaited() || gs.adopted.readErr != nil)
}

// take returns the status of all grants.
func (gs *grantStatuses) take() map[types.UID]v1alpha1.NetworkGrantStatus {
	gs.stale = false
	recorded := map[string][]netip.Addr{}
	for at := range gs.adopted.byAddr.All() {
		recorded[at.network] = append(recorded[at.network], at.addr)
	}
	all := map[types.UID]v1alpha1.NetworkGrantStatus{}
	for network, verdicts := range gs.ranges.verdicts {
		used := slices.DeleteFunc(recorded[network], func(a netip.Addr) bool { return !gs.ranges.mayBeOpen(network, a) })
		for nad := range gs.ranges.nadsByNetwork[network] {
			used = slices.AppendSeq(used, maps.Keys(gs.granted[nad]))
		}
		used = sortedDistinct(used)
		unavailable := sortedDistinct(append(gs.ranges.forNetwork(network).Reserved(), used...))
		for _, v := range verdicts {
			all[v.grant.uid] = v.status(used, unavailable)
		}
	}
	return all
}

func sortedDistinct(addrs []netip.Addr) []netip.Addr {
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// status returns the status of a grant. unavailable holds the used addresses and the reserved ones.
func (v grantVerdict) status(used, unavailable []netip.Addr) v1alpha1.NetworkGrantStatus {
	ranges := v.item.Ranges
	status := v1alpha1.NetworkGrantStatus{Network: v.item.Network, Ranges: firstFew(ranges), Used: ranges.Count(used)}
	ready := metav1.Condition{
		Type:               v1alpha1.ConditionReady,
		Status:             metav1.ConditionFalse,
		Reason:             v.reason,
		Message:            plaintext.Line(v.message()),
		ObservedGeneration: v.grant.generation,
	}
	if v.item.Err == nil {
		ready.Status = metav1.ConditionTrue
		status.Free = ranges.Size() - ranges.Count(unavailable)
	}
	status.Conditions = []metav1.Condition{ready}
	return status
}

// message returns the message of the condition Ready.
func (v grantVerdict) message() string {
	if v.item.Err != nil {
		return v.item.Err.Error()
	}
	if len(v.item.Namespaces) == 0 {
		return "spec.namespaceSelector selects no namespace"
	}
	message := "granted to " + firstFew(v.item.Namespaces)
	if len(v.missing) > 0 {
		message += "; there is no namespace " + firstFew(v.missing)
	}
	if v.nadErr != nil {
		message += "; check " + v.nadErr.Error()
	}
	return message
}

// firstFew returns a list as a text that fits into the column of a table.
func firstFew[T any](list []T) string {
	const shown = 3
	var texts []string
	for _, element := range list[:min(len(list), shown)] {
		texts = append(texts, fmt.Sprint(element))
	}
	if len(list) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(texts, ","), len(list)-shown)
	}
	return strings.Join(texts, ",")
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OtherWorkloads stops after maxPortsSampled ports, or once it has workloads on maxNodesSampled nodes.
const maxPortsSampled, maxNodesSampled = 256, 3

// OtherWorkloads returns a few workloads on the segment of port k, in any zone, that have got a lease or reach the site. isUnused
// says that no other workload at all is attached there. The port need not exist.
func (st *State) OtherWorkloads(k rowgroup.Key) (sample []evidence.OtherWorkload, isUnused bool) {
	byNode := map[string]evidence.OtherWorkload{}
	isUnused = st.Serves(k.NAD())
	sampled := 0
	for other := range st.portsOnSegmentOf(st.NetworkOf(k)) {
		sampled++
		if sampled > maxPortsSampled || len(byNode) == maxNodesSampled {
			isUnused = false
			break
		}
		p, e, ok := st.in.Objects.EntryOf(other)
		if !ok || other == k || e.State == "" && len(e.Addrs) == 0 { // The last has not finished its ADD.
			continue
		}
		isUnused = false
		if w := st.describeWorkload(p, e); (w.HasGotLease || w.ReachesSite) && !hasLeaseAndNeighbor(byNode[p.Node]) {
			byNode[p.Node] = w
		}
	}
	return slices.SortedFunc(maps.Values(byNode), func(a, b evidence.OtherWorkload) int { return cmp.Compare(a.Node, b.Node) }), isUnused
}

// hasLeaseAndNeighbor reports whether no other workload of the same node could tell more.
func hasLeaseAndNeighbor(w evidence.OtherWorkload) bool { return w.HasGotLease && w.Neighbor.IsValid() }

func (st *State) describeWorkload(p *input.Pod, e input.Entry) evidence.OtherWorkload {
	site := sitereport.ReportIn(p.Annotation, e.Key.NADKey())
	w := evidence.OtherWorkload{Node: p.Node, HasGotLease: hasGotLease(e), ReachesSite: site.Verdict == sitereport.Reachable && !st.in.Objects.OnDeadNode(p)}
	if !site.IgnoresProbes {
		w.Neighbor = cmp.Or(neighborOf(e), e.Adoption.Gateway())
	}
	return w
}

func (st *State) portsOnSegmentOf(network string) iter.Seq[rowgroup.Key] {
	return func(yield func(rowgroup.Key) bool) {
		for _, name := range append([]string{network}, st.networks.Neighbors.Get(network)...) {
			for _, nad := range st.networks.Served.Get(name) {
				for k := range st.in.Ports.OnNAD(nad.Name) {
					if !yield(k) {
						return
					}
				}
			}
		}
	}
}

// workloadNodes returns the nodes, in any zone, on which a workload is attached to a network.
func (st *State) workloadNodes(network string) []string {
	nodes := map[string]bool{}
	for _, nad := range st.networks.Served.Get(network) {
		for k := range st.in.Ports.OnNAD(nad.Name) {
			if p, _, ok := st.in.Objects.EntryOf(k); ok {
				nodes[p.Node] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(nodes))
}

// hasGotLease reports whether a server has given an entry a lease on its present segment. After an edit of the network's uplink,
// the lease may be from the previous one.
func hasGotLease(e input.Entry) bool {
	hasEnded := e.State == podnet.StateLost && !e.NeverLeased || e.Renewal.Lapsed.IsValid()
	return e.Uplink == nil && !e.Static.IPv4().IsValid() && (e.Server.Is4() || hasEnded)
}

// neighborOf returns the gateway or DHCP server in an entry's IPv4 subnet, or the zero Addr.
func neighborOf(e input.Entry) netip.Addr {
	for _, host := range append(slices.Clone(e.Gateways), e.Server) {
		if host.Is4() && len(e.Addrs) > 0 && e.Addrs[0].Contains(host) {
			return host
		}
	}
	return netip.Addr{}
}

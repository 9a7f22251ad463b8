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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OtherLeases stops after maxPortsSampled ports, or once it has leases on maxNodesSampled nodes.
const maxPortsSampled, maxNodesSampled = 256, 3

// OtherLeases returns a few leases that other ports have got on the segment of port k, in any zone. The port need not exist.
func (st *State) OtherLeases(k rowgroup.Key) []assess.OtherLease {
	byNode := map[string]assess.OtherLease{}
	sampled := 0
	for other := range st.portsOnSegmentOf(st.NetworkOf(k)) {
		sampled++
		if sampled > maxPortsSampled || len(byNode) == maxNodesSampled {
			break
		}
		p, e, ok := st.in.Objects.EntryOf(other)
		if !ok || other == k || !hasGotLease(e) || byNode[p.Node].Neighbor.IsValid() {
			continue
		}
		site := sitereport.ReportIn(p.Annotation, other.NADKey())
		reachesSite := site.Verdict == sitereport.Reachable && !site.IgnoresProbes && !st.in.Objects.OnDeadNode(p)
		byNode[p.Node] = assess.OtherLease{Node: p.Node, Neighbor: neighborOf(e), ReachesSite: reachesSite}
	}
	return slices.SortedFunc(maps.Values(byNode), func(a, b assess.OtherLease) int { return cmp.Compare(a.Node, b.Node) })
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

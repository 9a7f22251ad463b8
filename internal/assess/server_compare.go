// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"net/netip"
	"slices"
)

// smallestMTU is the size of packets that every IPv4 host takes (RFC 791).
const smallestMTU = 576

// OtherWorkload is another workload on a segment.
type OtherWorkload struct {
	Node string `json:"node"`
	// HasGotLease says that a DHCP server on the segment has served it.
	HasGotLease bool `json:"hasGotLease,omitempty"`
	// Neighbor is its gateway, or else a DHCP server in its subnet. It is the zero Addr if there is neither, or if the site
	// ignores the nodes' probes.
	Neighbor netip.Addr `json:"neighbor,omitzero"`
	// ReachesSite is the verdict in its entry.
	ReachesSite bool `json:"reachesSite,omitempty"`
}

func (e Evidence) otherWorkloads() []OtherWorkload {
	if e.Controller == nil {
		return nil
	}
	return e.Controller.OtherWorkloads
}

// workloadWithNeighbor returns the first other workload that names a host on the VLAN, or the zero value.
func (e Evidence) workloadWithNeighbor() OtherWorkload {
	for _, other := range e.otherWorkloads() {
		if other.Neighbor.Is4() && e.Overlay == nil {
			return other
		}
	}
	return OtherWorkload{}
}

// ServerQuestions returns, by node, the questions whose answers belong in Evidence.Compared. The nodes of other workloads look
// for the server, and all send an ARP probe to the gateway of one. That tells a stopped server from a missing VLAN.
func ServerQuestions(e Evidence) map[string]Question {
	n := e.Node
	if n == nil || !e.ExpectsServer() || n.Address.IsValid() || !n.hasSurveyed() || len(n.Servers.Servers) > 0 || n.holdersServer().IsValid() {
		return nil
	}
	q := e.Question
	q.Pod = NoPod
	q.Packet = false
	neighbor := e.workloadWithNeighbor().Neighbor
	questions := map[string]Question{}
	for i, other := range e.otherWorkloads() {
		q.Network = &NetworkQuestion{Client: i, Neighbor: neighbor}
		questions[other.Node] = q
	}
	delete(questions, n.Name)
	if !neighbor.IsValid() {
		return questions
	}
	q.StaticOnly = true // The node has looked for servers already.
	q.Network = &NetworkQuestion{Neighbor: neighbor}
	if n.Reachability == nil || !n.Reachability.Peer.IsValid() {
		q.Network.MTU = smallestMTU // Now that the node knows a host, it can test the way to the site.
	}
	questions[n.Name] = q
	return questions
}

// nodesSummary counts what several nodes have seen on one segment.
type nodesSummary struct {
	// served is the number of nodes that a DHCP server has answered, and unserved the number that have asked in vain.
	served, unserved int
	// connected is the number of nodes that the question's neighbor has answered.
	connected int
	// holder is a node on which a server answers a pod that has a lease, or nil.
	holder *Node
	// offered is an address that a server has offered.
	offered netip.Addr
}

// add counts a node's answer. wasToSurvey says that its question was to look for servers.
func (s *nodesSummary) add(n *Node, wasToSurvey bool) {
	switch {
	case len(n.Servers.Servers) > 0:
		s.served++
	case wasToSurvey && n.hasSurveyed():
		s.unserved++
	}
	if n.hasNeighbor() {
		s.connected++
	}
	if n.holdersServer().IsValid() {
		s.holder = cmp.Or(s.holder, n)
	}
	for _, server := range n.Servers.Servers {
		s.offered = cmp.Or(s.offered, server.Offer.Addr())
	}
}

// hasSurveyed reports whether the node could send its requests to find the DHCP servers.
func (n *Node) hasSurveyed() bool {
	return n.VSwitchError == "" && n.MappingError == "" && n.Servers.Error == ""
}

func (n *Node) hasNeighbor() bool { return n.Network != nil && len(n.Network.Neighbors) > 0 }

// lacksNeighbor reports whether the node has asked in vain for the neighbor that its question has named.
func (n *Node) lacksNeighbor() bool {
	return n.Network != nil && n.Bridge != "" && n.Network.NeighborError == "" && !n.hasNeighbor()
}

// holdersServer returns the DHCP server that has answered a pod with a lease, or the zero Addr.
func (n *Node) holdersServer() netip.Addr {
	if n.LeaseHolder == nil || len(n.LeaseHolder.From) == 0 {
		return netip.Addr{}
	}
	return n.LeaseHolder.From[0]
}

func offersOf(servers []Server) []Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return !s.Offer.IsValid() })
}

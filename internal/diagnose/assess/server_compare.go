// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// smallestMTU is the size of packets that every IPv4 host takes (RFC 791).
const smallestMTU = 576

// ServerQuestions returns, by node, the questions whose answers belong in Evidence.Compared. The nodes of other workloads look
// for the server, and all send an ARP probe to the gateway of one. That tells a stopped server from a missing VLAN.
func ServerQuestions(e evidence.Evidence) map[string]evidence.Question {
	n := e.Node
	if n == nil || !e.ExpectsServer() || n.Address.IsValid() || !n.HasSurveyed() || len(n.Servers.Servers) > 0 || n.HoldersServer().IsValid() {
		return nil
	}
	q := e.Question
	q.Pod = evidence.NoPod
	q.Packet = false
	neighbor := e.WorkloadWithNeighbor().Neighbor
	questions := map[string]evidence.Question{}
	for i, other := range e.OtherWorkloads() {
		q.Network = &evidence.NetworkQuestion{Client: i, Neighbor: neighbor}
		questions[other.Node] = q
	}
	delete(questions, n.Name)
	if !neighbor.IsValid() {
		return questions
	}
	q.StaticOnly = true // The node has looked for servers already.
	q.Network = &evidence.NetworkQuestion{Neighbor: neighbor}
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
	holder *evidence.Node
	// offered is an address that a server has offered.
	offered netip.Addr
}

// add counts a node's answer. wasToSurvey says that its question was to look for servers.
func (s *nodesSummary) add(n *evidence.Node, wasToSurvey bool) {
	switch {
	case len(n.Servers.Servers) > 0:
		s.served++
	case wasToSurvey && n.HasSurveyed():
		s.unserved++
	}
	if n.HasNeighbor() {
		s.connected++
	}
	if n.HoldersServer().IsValid() {
		s.holder = cmp.Or(s.holder, n)
	}
	for _, server := range n.Servers.Servers {
		s.offered = cmp.Or(s.offered, server.Offer.Addr())
	}
}

func offersOf(servers []evidence.Server) []evidence.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s evidence.Server) bool { return !s.Offer.IsValid() })
}

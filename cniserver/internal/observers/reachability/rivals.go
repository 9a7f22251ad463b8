// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// The node hears the DHCP replies on its uplinks, and so learns without a frame of its own that two servers contradict each other.
// It probes only if that puts a workload's lease in doubt.

// rivalTest is what the probes have found about the subnet that another DHCP server offers.
type rivalTest struct {
	// areRouted and gatewayAnswers are as in siterules.Rivalry. Once true they stay so, because a later outage has its own finding.
	areRouted, gatewayAnswers bool
	// hasPinged says that a test has sent a ping that could have shown a route.
	hasPinged bool
	// count is the number of tests so far, and due the earliest time for the next.
	count int
	due   time.Time
}

// testsOfRival is how many tests it takes to blame a server.
const testsOfRival = 2

// serverLogLasts is how long a log outlasts the workloads and ADDs of its segment, so that a recreated pod finds it.
const serverLogLasts = time.Hour

// serversOn returns the log of the DHCP servers of a segment that a workload or an ADD uses. The caller holds m.mu.
func (m *Monitor) serversOn(on state.Segment) *serverLog {
	if m.servers[on] == nil {
		m.servers[on] = &serverLog{}
	}
	m.servers[on].lastUsed = time.Now()
	return m.servers[on]
}

// LastOffer returns, to within a few seconds, when the node has last heard an offer to any client on a segment.
func (m *Monitor) LastOffer(on state.Segment) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.serversOn(on).lastSearch
}

// pruneServerLogs forgets the servers of segments that the node no longer uses. The caller holds m.mu.
func (m *Monitor) pruneServerLogs() {
	for on, l := range m.servers {
		if m.segments[on] != nil {
			l.lastUsed = time.Now()
		}
		if time.Since(l.lastUsed) > serverLogLasts {
			delete(m.servers, on)
		}
	}
}

func (m *Monitor) hearServer(physicalNetwork string, reply probe.ServerReply) {
	m.mu.Lock()
	defer m.mu.Unlock()
	on := state.Segment{PhysicalNetwork: physicalNetwork, VLAN: reply.VLAN}
	if l := m.servers[on]; l == nil || !l.hear(time.Now(), reply) {
		return
	}
	for _, s := range m.subnetsOn(on) {
		if _, _, ok := s.dueRivalry(time.Now()); ok {
			s.measureSoon(time.Now())
		}
	}
}

// rivalryOf returns all that is known about the rival of a member's DHCP server.
func (s *subnet) rivalryOf(m *member) (r siterules.Rivalry, ok bool) {
	if !m.lease.Address.IsValid() {
		return r, false
	}
	r, ok = s.segment.servers.rivalryOf(m.lease)
	test := s.rivalTests[r.Other.Address]
	r.AreRouted = test.areRouted
	r.IsRouteUntested = !test.hasPinged
	r.OtherGatewayAnswers = test.gatewayAnswers
	r.LacksGateway = !m.lease.Gateway.IsValid() || !s.hasAnsweredItself && s.accepted != nil && s.accepted.Reply == outcome.Failed
	return r, ok
}

// serverProblem returns the problem of a member whose lease is from the wrong DHCP server, or the zero value.
func (s *subnet) serverProblem(m *member) entryproblem.Problem {
	r, ok := s.rivalryOf(m)
	switch {
	case !m.lease.Address.IsValid():
		return entryproblem.Problem{}
	case !ok, !r.AreRouted && s.rivalTests[r.Other.Address].count < testsOfRival:
		return s.segment.servers.recordedProblemOf(m.lease.Address)
	}
	return siterules.RivalryProblem(r)
}

// dueRivalry returns a rivalry that the probes have to decide, and a workload that has it. It prefers one whose pings pass.
func (s *subnet) dueRivalry(now time.Time) (due siterules.Rivalry, w workload, ok bool) {
	for _, m := range s.members {
		r, hasRival := s.rivalryOf(m)
		r.OtherGatewayAnswers = true
		if !hasRival || now.Before(s.rivalTests[r.Other.Address].due) || siterules.RivalryProblem(r).Reason == "" {
			continue
		}
		if !ok || m.canSend() && !m.losesPings {
			due, w, ok = r, m.workload, true
		}
	}
	return due, w, ok
}

// testRival finds out whether a rival's gateway exists, and whether the subnet's workloads get to the rival's subnet.
func (m *Monitor) testRival(ctx context.Context, s *subnet) {
	var r siterules.Rivalry
	var w workload
	var isDue, canPing, losesPings bool
	var test rivalTest
	var hop probe.Neighbor
	m.locked(func() {
		r, w, isDue = s.dueRivalry(time.Now())
		if !isDue {
			return
		}
		test = s.rivalTests[r.Other.Address]
		hop = s.lastHop
		canPing = s.members[w.Key()].canSend() && w.hasGateway && hop.MAC != nil && s.last != nil && s.last.Reply == outcome.Passed
		losesPings = s.members[w.Key()].losesPings
		isNeighborsGateway := func(other *subnet) bool { return other.scope.nextHop == r.Other.Gateway && other.hasAnswered }
		test.gatewayAnswers = test.gatewayAnswers || m.findSubnet(s.on, isNeighborsGateway) != nil
	})
	if !isDue {
		return
	}
	if canPing && !r.Lease.Offer.Overlaps(r.Other.Offer) {
		beyond := cmp.Or(r.Other.Gateway, r.Other.Address)
		err := m.withSender(w, func(from *sender) {
			test.areRouted = from.Ping(ctx, thorough, hop, beyond, probe.SmallPacket)
		})
		test.hasPinged = test.hasPinged || err == nil && !losesPings
	}
	if !test.areRouted && !test.gatewayAnswers && r.Other.Gateway.IsValid() {
		test.gatewayAnswers = m.answersStrangers(ctx, s.on, thorough, probe.Neighbor{Addr: r.Other.Gateway}, 0) == outcome.Passed
	}
	if ctx.Err() != nil {
		return
	}
	m.locked(func() { s.recordRivalTest(time.Now(), r.Other.Address, test) })
}

func (s *subnet) recordRivalTest(now time.Time, rival netip.Addr, test rivalTest) {
	test.count++
	test.due = now.Add(interval)
	if test.count < testsOfRival && !test.areRouted {
		test.due = now
		s.measureSoon(now)
	}
	if s.rivalTests == nil {
		s.rivalTests = map[netip.Addr]rivalTest{}
	}
	s.rivalTests[rival] = test
}

// searchWhileAtRisk asks for an offer if no other client has done so lately. A risk may be reported for a lease that is right, and
// so has to end soon after the second server is gone. All nodes hear the replies, so one search serves them all.
func (m *Monitor) searchWhileAtRisk(ctx context.Context, s *subnet) {
	isDue := false
	m.locked(func() {
		for _, each := range s.members {
			isDue = isDue || each.published.Problem.AtRisk && time.Since(s.segment.servers.lastSearch) > faultInterval
		}
	})
	if isDue {
		m.cfg.AskRelay(ctx, s.on)
	}
}

// ServerProblemOn returns the worst problem that a workload on a segment has with the server of its lease, or nil.
func (m *Monitor) ServerProblemOn(on state.Segment) (worst *entryproblem.Problem) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.subnetsOn(on) {
		for _, each := range s.members {
			if p := s.serverProblem(each); p.Reason != "" && (worst == nil || worst.AtRisk) {
				worst = &p
			}
		}
	}
	return worst
}

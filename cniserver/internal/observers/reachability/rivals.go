// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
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
	// areRouted is as in siterules.Rivalry. Once true it stays so, because a later outage has its own finding.
	areRouted bool
	// hasPinged says that a test has sent a ping that could have shown a route.
	hasPinged bool
	// gatewayAnswers is the result of the latest test.
	gatewayAnswers bool
	// count is the number of tests so far, and due the earliest time for the next.
	count int
	due   time.Time
}

const (
	// testsOfRival is how many tests it takes to report a server.
	testsOfRival = 2
	// harmlessRivalInterval is the time between two further tests of a server that has caused no finding.
	harmlessRivalInterval = 5 * time.Minute
)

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
		if _, ok := s.dueRivalry(time.Now()); ok {
			s.measureSoon(time.Now())
		}
	}
}

// rivalryOf returns all that is known about the rival of a member's DHCP server.
func (s *subnet) rivalryOf(m *member) (r siterules.Rivalry, ok bool) {
	if !m.lease.Address.IsValid() {
		return r, false
	}
	r, ok = s.segment.servers.rivalryOf(time.Now(), m.lease)
	test := s.rivalTests[r.Other.Address]
	r.AreRouted = test.areRouted
	r.IsRouteUntested = !test.hasPinged
	r.OtherGatewayAnswers = test.gatewayAnswers
	r.LacksGateway = !m.lease.Gateway.IsValid() || !s.hasAnsweredItself && s.accepted != nil && s.accepted.Reply == outcome.Failed
	return r, ok
}

// serverProblem returns the problem of a member whose lease may be from the wrong DHCP server, or the zero value.
func (s *subnet) serverProblem(m *member) entryproblem.Problem {
	r, ok := s.rivalryOf(m)
	switch {
	case !m.lease.Address.IsValid():
		return entryproblem.Problem{}
	case !ok, !r.AreRouted && s.rivalTests[r.Other.Address].count < testsOfRival:
		return s.segment.servers.recordedProblemOf(time.Now(), m.lease.Address)
	}
	return siterules.RivalryProblem(r)
}

// dueRivalry returns a rivalry that the probes have to decide.
func (s *subnet) dueRivalry(now time.Time) (siterules.Rivalry, bool) {
	for _, m := range s.members {
		if r, ok := s.rivalryOf(m); ok && !now.Before(s.rivalTests[r.Other.Address].due) && mayBeProblem(r) {
			return r, true
		}
	}
	return siterules.Rivalry{}, false
}

// mayBeProblem reports whether some result of a test would make a rivalry a problem.
func mayBeProblem(r siterules.Rivalry) bool {
	r.OtherGatewayAnswers = r.Other.Gateway.IsValid()
	r.IsRouteUntested = false
	ifAnswered := r
	ifAnswered.LaterIsSelective = false
	return siterules.RivalryProblem(r).Reason != "" || siterules.RivalryProblem(ifAnswered).Reason != ""
}

// testRival finds out whether the subnet's workloads get to a rival's subnet. If they don't, it finds out whether the rival's gateway
// exists, and which of the servers answer any client.
func (m *Monitor) testRival(ctx context.Context, s *subnet) {
	var r siterules.Rivalry
	var isDue, isNeighborsGateway bool
	var test rivalTest
	var last examination
	var from member
	m.locked(func() {
		r, isDue = s.dueRivalry(time.Now())
		if !isDue {
			return
		}
		test = s.rivalTests[r.Other.Address]
		if s.last != nil && s.members[s.last.sender] != nil {
			last = *s.last
			from = *s.members[last.sender]
		}
		isNeighborsGateway = m.findSubnet(s.on, func(other *subnet) bool {
			return other.scope.nextHop == r.Other.Gateway && other.accepted != nil && other.accepted.Reply == outcome.Passed
		}) != nil
	})
	if !isDue {
		return
	}
	if from.canSend() && last.PeerRole == siterules.RoleGateway && last.Reply == outcome.Passed && !r.Lease.Offer.Overlaps(r.Other.Offer) {
		beyond := cmp.Or(r.Other.Gateway, r.Other.Address)
		err := m.withSender(from.workload, func(sender *sender) {
			test.areRouted = sender.Ping(ctx, thorough, last.hop, beyond, probe.SmallPacket)
		})
		test.hasPinged = test.hasPinged || err == nil && last.byPing
	}
	if !test.areRouted && r.Other.Gateway.IsValid() {
		test.gatewayAnswers = isNeighborsGateway || m.answersStrangers(ctx, s.on, thorough, probe.Neighbor{Addr: r.Other.Gateway}, 0) == outcome.Passed
	}
	if !test.areRouted && test.count < testsOfRival {
		m.search(ctx, s.on)
	}
	if ctx.Err() != nil {
		return
	}
	m.locked(func() { s.recordRivalTest(time.Now(), r.Other.Address, test) })
}

func (s *subnet) recordRivalTest(now time.Time, rival netip.Addr, test rivalTest) {
	if s.rivalTests == nil {
		s.rivalTests = map[netip.Addr]rivalTest{}
	}
	test.count++
	s.rivalTests[rival] = test
	switch {
	case test.count < testsOfRival && !test.areRouted:
		test.due = now
		s.measureSoon(now)
	case s.hasServerProblem():
		test.due = now.Add(interval)
	default:
		test.due = now.Add(harmlessRivalInterval)
	}
	s.rivalTests[rival] = test
}

func (s *subnet) hasServerProblem() bool {
	for _, m := range s.members {
		if s.serverProblem(m).Reason != "" {
			return true
		}
	}
	return false
}

// search asks for an offer as a client that no server knows.
func (m *Monitor) search(ctx context.Context, on state.Segment) {
	offering := m.cfg.FindServers(ctx, on)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, addr := range offering {
		if s := m.serversOn(on).find(addr); s != nil {
			s.answersAnyClient = true
		}
	}
}

// searchWhileAtRisk asks for an offer if no other client has done so lately, so that a risk ends soon after a server is gone. All
// nodes hear the replies, so one search serves them all.
func (m *Monitor) searchWhileAtRisk(ctx context.Context, s *subnet) {
	isDue := false
	m.locked(func() { // The subnets take turns, so each searches for all of them.
		isDue = time.Since(s.segment.servers.lastSearch) > faultInterval && slices.ContainsFunc(s.segment.subnets, (*subnet).hasServerProblem)
	})
	if isDue {
		m.search(ctx, s.on)
	}
}

// ServerProblemOn returns a problem that a workload on a segment has with the server of its lease, or nil. It prefers a workload's own.
func (m *Monitor) ServerProblemOn(on state.Segment) (worst *entryproblem.Problem) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.subnetsOn(on) {
		for _, each := range s.members {
			if p := s.serverProblem(each); p.Reason != "" && (worst == nil || !worst.IsOwn) {
				worst = &p
			}
		}
	}
	return worst
}

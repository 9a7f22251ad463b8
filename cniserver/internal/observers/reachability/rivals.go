// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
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

const (
	// maxServers and maxTransactions limit a serverLog, since any host on the VLAN can make up replies.
	maxServers, maxTransactions = 16, 256
	// offerTime is how long all servers may take to answer a client. dnsmasq pings an address for three seconds first.
	offerTime = 5 * time.Second
	// A server is gone if it has been silent while searchesUntilGone searches have begun. The last of these may not be over yet.
	searchesUntilGone = 3
)

// serverLog holds what the node has heard from the DHCP servers of one VLAN. Monitor.mu guards it.
type serverLog struct {
	servers []*heardServer
	// transactions are the recent ones, and lastNumber is the number of the newest.
	transactions []*transaction
	lastNumber   int
	// searches counts the transactions with an offer, but only one in each offerTime. lastSearch is when it last grew.
	searches   int
	lastSearch time.Time
	// lastUsed is when the segment was last seen to have a workload or an ADD.
	lastUsed time.Time
}

type transaction struct {
	id     probe.Transaction
	number int
	began  time.Time
	// answers has one item for each server.
	answers []evidence.Server
}

type heardServer struct {
	addr netip.Addr
	mac  string
	// firstOffer and firstAnswer are the numbers of its earliest transactions, or math.MaxInt. Only an offer shows that other
	// servers could have answered too.
	firstOffer, firstAnswer int
	// firstHeard and lastHeard are values of serverLog.searches.
	firstHeard, lastHeard int
	// Of each server that has answered the same client, the latest such answer is in rivals if it has contradicted this server's, or
	// else in partners.
	rivals, partners []evidence.Server
	// isInherited says that it has granted a lease before the daemon started. recorded is the problem that the previous daemon
	// has found with such a lease, or the zero value.
	isInherited bool
	recorded    entryproblem.Problem
}

// find returns the record of a server, or nil.
func (l *serverLog) find(addr netip.Addr) *heardServer {
	if i := slices.IndexFunc(l.servers, func(s *heardServer) bool { return s.addr == addr }); i >= 0 {
		return l.servers[i]
	}
	return nil
}

// add returns the record of a server, or nil if it has none and the log is full.
func (l *serverLog) add(addr netip.Addr) *heardServer {
	if s := l.find(addr); s != nil {
		return s
	}
	if len(l.servers) == maxServers {
		l.servers = slices.DeleteFunc(l.servers, l.isGone)
	}
	if len(l.servers) == maxServers {
		return nil
	}
	s := &heardServer{addr: addr, firstOffer: math.MaxInt, firstAnswer: math.MaxInt, lastHeard: l.searches}
	l.servers = append(l.servers, s)
	return s
}

func (l *serverLog) isGone(s *heardServer) bool {
	return s == nil || l.searches-s.lastHeard >= searchesUntilGone
}

// hear notes a reply, and reports whether it shows a new contradiction between two servers.
func (l *serverLog) hear(now time.Time, reply probe.ServerReply) (isNews bool) {
	s := l.add(reply.From.Addr)
	if s == nil {
		return false
	}
	if s.mac == "" {
		s.firstHeard = l.searches
	}
	if s.mac == "" || l.isGone(s) { // Two relays would otherwise change the message of a problem all the time.
		s.mac = reply.From.MAC.String()
	}
	s.lastHeard = l.searches
	if !reply.Lease.IsValid() {
		return false
	}
	t := l.transactionOf(now, reply)
	s.lastHeard = l.searches
	s.firstAnswer = min(s.firstAnswer, t.number)
	if reply.IsOffer {
		s.firstOffer = min(s.firstOffer, t.number)
	}
	answer := evidence.Server{Address: s.addr, MAC: s.mac, Offer: reply.Lease, Gateway: reply.Gateway}
	if hasServer(t.answers, s.addr) {
		return false
	}
	for _, other := range t.answers {
		if peer := l.find(other.Address); peer != nil {
			peer.compare(other, answer)
			isNews = s.compare(answer, other) || isNews
		}
	}
	t.answers = append(t.answers, answer)
	return isNews
}

func hasServer(answers []evidence.Server, addr netip.Addr) bool {
	return slices.ContainsFunc(answers, func(s evidence.Server) bool { return s.Address == addr })
}

func (l *serverLog) transactionOf(now time.Time, reply probe.ServerReply) *transaction {
	l.transactions = slices.DeleteFunc(l.transactions, func(t *transaction) bool { return now.Sub(t.began) > 2*offerTime })
	if i := slices.IndexFunc(l.transactions, func(t *transaction) bool { return t.id == reply.Transaction }); i >= 0 {
		return l.transactions[i]
	}
	if reply.IsOffer && now.Sub(l.lastSearch) > offerTime {
		l.searches++
		l.lastSearch = now
	}
	l.lastNumber++
	t := &transaction{id: reply.Transaction, number: l.lastNumber, began: now}
	if len(l.transactions) < maxTransactions {
		l.transactions = append(l.transactions, t)
	}
	return t
}

// compare notes how another server has answered the same client, and reports whether that makes it a new rival.
func (s *heardServer) compare(own, other evidence.Server) (isNewRival bool) {
	list, opposite := &s.partners, &s.rivals
	if siterules.Contradict(own, other) {
		list, opposite = opposite, list
	}
	isOther := func(answer evidence.Server) bool { return answer.Address == other.Address }
	*opposite = slices.DeleteFunc(*opposite, isOther)
	if i := slices.IndexFunc(*list, isOther); i >= 0 {
		(*list)[i] = other
		return false
	}
	if len(*list) == maxServers {
		return false
	}
	*list = append(*list, other)
	return list == &s.rivals
}

// inherit notes a lease that is older than the daemon, with the problem that its entry has. That may be the zero value.
func (l *serverLog) inherit(server netip.Addr, recorded entryproblem.Problem) {
	if s := l.add(server); s != nil {
		s.isInherited = true
		s.recorded = cmp.Or(s.recorded, recorded)
	}
}

// rivalryOf returns what the log knows about the strongest rival of a lease's server. A lease that a partner supports has none.
func (l *serverLog) rivalryOf(lease evidence.Server) (r siterules.Rivalry, ok bool) {
	s := l.find(lease.Address)
	if s == nil {
		return r, false
	}
	lease.MAC = s.mac
	if slices.ContainsFunc(s.partners, func(partner evidence.Server) bool {
		return partner.MAC != s.mac && !siterules.Contradict(lease, partner)
	}) {
		return r, false
	}
	isSameDevice := func(partner evidence.Server) bool { return partner.MAC == s.mac } // It may have an identifier in each subnet.
	for _, offer := range s.rivals {
		other := l.find(offer.Address)
		if l.isGone(other) || slices.ContainsFunc(other.partners, isSameDevice) {
			continue
		}
		seniority := s.seniorityOver(other, lease.Offer.Overlaps(offer.Offer))
		if !ok || seniority == siterules.Later && r.Seniority != siterules.Later || r.Seniority == siterules.Earlier {
			r = siterules.Rivalry{Lease: lease, Other: offer, Seniority: seniority}
			r.IsNewcomer = s.wasWrong() || s.firstHeard-other.firstHeard >= searchesUntilGone
			ok = true
		}
	}
	return r, ok
}

// seniorityOver says which of two servers was there first. In a split scope, all older leases may be from one server by chance.
func (s *heardServer) seniorityOver(other *heardServer, shareSubnet bool) siterules.Seniority {
	switch {
	case s.wasWrong():
		return siterules.Later
	case other.wasWrong(), s.firstOffer < other.firstAnswer:
		return siterules.Earlier
	case other.firstOffer < s.firstAnswer:
		return siterules.Later
	case s.isInherited == other.isInherited, s.recorded.AtRisk, other.recorded.AtRisk:
		return siterules.Together
	case s.isInherited:
		return siterules.Earlier
	case shareSubnet:
		return siterules.Together
	}
	return siterules.Later
}

func (s *heardServer) wasWrong() bool { return s.recorded.Reason != "" && !s.recorded.AtRisk }

// recordedProblemOf returns what the previous daemon has found about a server's leases, unless the server has since been heard
// for long enough to judge it anew.
func (l *serverLog) recordedProblemOf(server netip.Addr) entryproblem.Problem {
	s := l.find(server)
	if s == nil || s.mac != "" && s.lastHeard-s.firstHeard >= searchesUntilGone {
		return entryproblem.Problem{}
	}
	return s.recorded
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	// roundTimeout limits one round of a subnet's tests.
	roundTimeout = 2 * time.Minute
	// roundsAtOnce is how many subnets share the node's turns to probe. With more, their rounds could all time out.
	roundsAtOnce = 8
	// shortestPause is the least time between two rounds.
	shortestPause = 500 * time.Millisecond
	// testsPerRound is how many workloads a round tries as the sender, and how many it tests for each suspicion.
	testsPerRound = 4
)

// watch runs a subnet's tests until it has no members or ctx ends.
func (m *Monitor) watch(ctx context.Context, s *subnet) {
	ctx = framebudget.Monitoring(framebudget.For(ctx, s.on.Label(), ""))
	for backoff.Sleep(ctx, shortestPause) == nil && m.awaitRound(ctx, s) {
		bug := m.cfg.Ports.Records.Panics.Do("measure", s.on.String(), func() { m.runRound(ctx, s) })
		if bug != nil && backoff.Sleep(ctx, interval) != nil {
			return
		}
	}
}

// awaitRound waits until a test is due. It returns false if there will be none.
func (m *Monitor) awaitRound(ctx context.Context, s *subnet) bool {
	for {
		var due time.Time
		m.locked(func() { due = s.nextDue() })
		select {
		case <-ctx.Done():
			return false
		case <-s.wake:
		case <-time.After(time.Until(due)):
			return !m.forgetIfUnused(s)
		}
	}
}

func (m *Monitor) runRound(ctx context.Context, s *subnet) {
	if m.rounds.Acquire(ctx, 1) != nil {
		return
	}
	defer m.rounds.Release(1)
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	var isDue bool
	var keys []string
	m.locked(func() {
		isDue = !time.Now().Before(s.due)
		keys = slices.Collect(maps.Keys(s.members))
	})
	for _, key := range keys {
		m.follow(key) // a new lease changes no record
	}
	if m.testReflection(ctx, s) {
		m.publish(ctx, s)
		return
	}
	m.confirmDoubles(ctx, s)
	if isDue {
		m.measure(ctx, s)
		m.readRoutes(s)
		m.publish(ctx, s)
		m.searchWhileAtRisk(ctx, s)
	}
	m.testRival(ctx, s)
	m.testStrangers(ctx, s)
	m.testIsolation(ctx, s)
	m.testConflicts(ctx, s)
	m.testSilence(ctx, s)
	m.publish(ctx, s)
}

// measure finds out whether the site answers the subnet's workloads.
func (m *Monitor) measure(ctx context.Context, s *subnet) {
	if m.isUnchanged(ctx, s) {
		m.locked(func() {
			s.queueUp(time.Now())
			s.spendSpareFrame(time.Now())
			s.lastMeasured = time.Now()
			s.steadyRounds++
			s.isRequestPending = false
		})
		return
	}
	var senders []workload
	m.locked(func() { senders = s.senders() })
	e, err := m.examineSubnet(ctx, s, senders, Request{})
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	sender := s.members[e.sender]
	switch {
	case err != nil:
		s.due = now.Add(settleTime)
	case e.Neighbor == outcome.Passed && sender != nil: // another sender has to stand for the subnet
		sender.passedOver = now
		s.due = now.Add(settleTime)
		if e.IsRouted {
			s.last = &e
			s.tryOtherSenders(now, sender)
			return
		}
		s.recordIsolation(now, sender, siterules.IsolationProblem(e.Observation))
	default:
		s.record(now, e)
	}
}

// isUnchanged sends the one probe of a subnet without a fault, and reports whether it has had the expected result.
func (m *Monitor) isUnchanged(ctx context.Context, s *subnet) bool {
	var e *examination
	var senders []workload
	var retriesPing bool
	m.locked(func() {
		senders = s.senders()
		e = s.steadyState()
		retriesPing = s.retriesPing()
	})
	switch {
	case e == nil, m.hasUplinkChanged(ctx, s.on, *e):
		return false
	case e.FromNode:
		if m.canAnySend(ctx, s, senders) || e.Reply == outcome.Untested {
			return false
		}
		return e.hasSameLimit(func(p probe.Patience, size int) bool {
			return m.answersStrangers(ctx, s.on, p, probe.Neighbor{Addr: e.Peer, MAC: e.hop.MAC}, size) == e.Reply
		})
	case len(senders) == 0 || senders[0].Key() != e.sender:
		return false
	}
	holds := false
	err := m.withSender(senders[0], func(from *sender) { holds = e.stillHolds(ctx, from, retriesPing) })
	return err == nil && holds
}

// canAnySend reports whether one of the first few workloads confirms its addresses. The next round asks others.
func (m *Monitor) canAnySend(ctx context.Context, s *subnet, senders []workload) bool {
	for _, w := range senders[:min(len(senders), testsPerRound)] {
		if !probe.NeedsConfirmation(w.Attachment) {
			return true
		}
		err := m.prober.ConfirmPairing(ctx, w.asSource(), w.sourcePrefix())
		if err == nil {
			return true
		}
		m.noteConfirmation(w, err)
		m.withMember(s, w, func(failed *member) { failed.passedOver = time.Now() })
		if errors.Is(err, probe.ErrOtherMAC) { // The reply has gone to the site.
			m.locked(func() { s.isSpareFrameSpent = true })
			break
		}
	}
	return false
}

// examineSubnet examines a subnet through the first workload that can send, or else from the node. r is the zero value unless
// a user has asked.
func (m *Monitor) examineSubnet(ctx context.Context, s *subnet, senders []workload, r Request) (examination, error) {
	var b background
	for _, w := range senders[:min(len(senders), testsPerRound)] {
		m.locked(func() { b = s.backgroundOf(w) })
		e, err := m.examine(ctx, w, b)
		if err == nil || ctx.Err() != nil || errors.Is(err, errRecovered) {
			return e, err
		}
		m.cfg.Log.Debug("can't probe the physical network from a workload's address", "key", w.Key(), "err", err)
		m.withMember(s, w, func(failed *member) { failed.passedOver = time.Now() })
	}
	var peer netip.Addr
	var mtu int
	m.locked(func() { peer, mtu, b = s.forNode() })
	if r.Peer.IsValid() && r.Peer != peer { // The history is another host's.
		b = background{}
	}
	return m.examineFromNode(ctx, s.on, cmp.Or(r.Peer, peer), cmp.Or(r.MTU, mtu), b)
}

// testStrangers finds out once whether the site answers the probe that the target of a migration will send.
func (m *Monitor) testStrangers(ctx context.Context, s *subnet) {
	var peer netip.Addr
	m.locked(func() {
		hasGuest := slices.ContainsFunc(s.senders(), workload.IsVM)
		if hasGuest && s.answersStrangers == outcome.Untested && s.last != nil && s.last.Reply == outcome.Passed {
			peer = s.last.Peer
		}
	})
	if s.on.IsRouted() || !peer.Is4() {
		return
	}
	result := m.answersStrangers(ctx, s.on, thorough, probe.Neighbor{Addr: peer}, 0)
	if result == outcome.Failed && !m.answersLastSender(ctx, s) { // The site has just stopped answering anybody.
		m.locked(func() { s.examineSoon(time.Now()) })
		return
	}
	if result == outcome.Failed { // A short outage may have ended just before the workload asked.
		result = m.answersStrangers(ctx, s.on, once, probe.Neighbor{Addr: peer}, 0)
	}
	m.locked(func() { s.answersStrangers = result })
}

// answersLastSender reports whether the site still answers the ARP of the workload that was last examined. A ping wouldn't
// show that, because the gateway replies to it from its cache.
func (m *Monitor) answersLastSender(ctx context.Context, s *subnet) bool {
	var last member
	m.locked(func() {
		if found := s.members[s.last.sender]; found != nil {
			last = *found
		}
	})
	return last.canSend() && m.isAnswered(ctx, last.workload, once) == outcome.Passed
}

// readRoutes finds out which members a silent gateway concerns. A pod has a route through it only if somebody has asked for one.
func (m *Monitor) readRoutes(s *subnet) {
	var workloads []workload
	m.locked(func() {
		if s.last == nil || !s.last.HasAnswered || siterules.Judge(s.last.Observation).Reason != podevent.GatewaySilent {
			return
		}
		for _, each := range s.members {
			workloads = append(workloads, each.workload)
		}
	})
	for _, w := range workloads {
		lacksRoute := m.lacksRoute(w)
		m.withMember(s, w, func(read *member) { read.lacksRoute = lacksRoute })
	}
}

func (m *Monitor) lacksRoute(w workload) bool {
	return m.cfg.LacksRouteVia != nil && m.cfg.LacksRouteVia(w.Attachment, w.nextHop)
}

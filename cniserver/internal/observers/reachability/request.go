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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// Request asks for a fresh examination.
type Request struct {
	On state.Segment
	// Key is that of the attachment to send from. Without it, or if that can't send, any other on the segment does.
	Key string
	// Peer and MTU are used where no attachment supplies them.
	Peer netip.Addr
	MTU  int
}

// Examine runs the tests of a measurement now. isOwn says that the probes came from the requested attachment. If the result
// contradicts the published one, that is measured again.
func (m *Monitor) Examine(ctx context.Context, r Request) (o siterules.Observation, isOwn bool, err error) {
	ctx = framebudget.For(ctx, r.On.Label(), "")
	var s *subnet
	var own workload
	if p, ok := m.cfg.Ports.Live(r.Key); ok && !m.cfg.Ports.Records.IsReplaced(p.Attachment) {
		own = workloadOf(p)
	}
	var senders []workload
	m.locked(func() {
		s = m.subnetToExamine(r, own)
		own = s.lendNextHop(own)
		senders = s.sendersFor(r, own)
	})
	if !r.On.IsRouted() {
		if isReflected, _ := m.prober.IsReflected(ctx, r.On, brief); isReflected { // A test that can't run finds nothing.
			m.locked(func() { s.suspectReflection(time.Now()) })
			return siterules.Observation{IsReflected: true}, false, nil
		}
	}
	e, err := m.examineSubnet(ctx, s, senders, r)
	if err != nil {
		return o, false, err
	}
	e = m.withNeighborsPings(ctx, s, e)
	e.IsGuestSilent = own.IsVM() && len(senders) > 0 && senders[0].Key() == r.Key && e.sender != r.Key
	e.LacksRoute = e.Reply == outcome.Failed && m.lacksRoute(own)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !e.FromNode || e.Peer == s.scope.nextHop {
		s.learnFrom(e)
	}
	e.IsPeerUnused = e.IsPeerUnused || own.borrowedRole != ""
	if sender := s.members[e.sender]; sender != nil && siterules.Judge(e.Observation).Verdict != sender.published.Verdict {
		sender.isolation.raise(time.Now())
		s.examineSoon(time.Now())
	}
	return e.Observation, e.sender != "" && e.sender == r.Key, nil
}

// withNeighborsPings repeats the pings that have shown a limit on the subnet's packets, if the examined workload can't ping. A
// policy would otherwise hide that outage from a trace.
func (m *Monitor) withNeighborsPings(ctx context.Context, s *subnet, e examination) examination {
	if e.Reply != outcome.Passed || e.byPing {
		return e
	}
	var neighbor member
	var b background
	m.locked(func() {
		if known := s.accepted; known != nil && known.byPing && known.Passes < e.MTU && s.members[known.sender] != nil {
			neighbor = *s.members[known.sender]
			b = s.backgroundOf(neighbor.workload)
		}
	})
	if !neighbor.canSend() || neighbor.mtu < e.MTU {
		return e
	}
	neighbor.mtu = e.MTU
	pinged, err := m.examine(ctx, neighbor.workload, b)
	if err != nil || !pinged.byPing {
		return e
	}
	pinged.sender = e.sender
	return pinged
}

// subnetToExamine returns the subnet of a request's workload or peer. Without one the request is about the VLAN, for which a
// subnet that works is the best test.
func (m *Monitor) subnetToExamine(r Request, own workload) *subnet {
	unknown := &subnet{on: r.On, segment: &segment{}}
	if own.scope() != (scope{}) {
		return cmp.Or(m.subnetOfMember(r.On, r.Key), unknown)
	}
	return cmp.Or(
		m.findSubnet(r.On, func(s *subnet) bool { return r.Peer.IsValid() && s.scope.nextHop == r.Peer }),
		m.findSubnet(r.On, func(s *subnet) bool { return s.last != nil && s.last.Reply == outcome.Passed }),
		m.findSubnet(r.On, func(s *subnet) bool { return r.On.IsRouted() || s.scope.nextHop.IsValid() }),
		unknown,
	)
}

// FindOtherHolder returns the MAC address of another host that answers for an attachment's address now, or "".
func (m *Monitor) FindOtherHolder(ctx context.Context, a state.Attachment) (string, error) {
	ctx = a.WithFrameBudget(ctx)
	search := holderSearch{probes: true, looksUp: true}
	var double string
	m.update(a, func(_ *subnet, found *member) {
		search.rival = found.rival
		if found.hasLiveDouble(time.Now()) {
			double = found.sourceMAC()
		}
	})
	if double != "" { // The search would take its replies for the workload's own.
		return double, nil
	}
	other, err := m.findOtherHolder(ctx, workloadOf(m.cfg.Ports.Of(a)), search)
	if other != "" {
		m.update(a, func(s *subnet, found *member) {
			found.recordHolder(time.Now(), other)
			found.conflict.due = time.Now()
			s.wakeUp()
		})
	}
	return other, err
}

// MeasureNow starts a measurement of each subnet on a segment whose last result was good. An ADD that gets no answer there calls it,
// because an outage may just have begun. It starts at most one measurement of a subnet in each interval.
func (m *Monitor) MeasureNow(on state.Segment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for _, s := range m.subnetsOn(on) {
		if s.accepted == nil || s.accepted.Reply != outcome.Passed || now.Sub(s.lastRequested) < interval {
			continue
		}
		s.lastRequested = now
		s.isRequestPending = true
		s.due = now
		s.wakeUp()
	}
}

// MayBeOutdated reports whether an attachment's result waits for a measurement that MeasureNow has asked for, or that confirms a change.
func (m *Monitor) MayBeOutdated(a state.Attachment) (mayBe bool) {
	m.update(a, func(s *subnet, _ *member) { mayBe = s.isRequestPending || s.accepted != s.last })
	return mayBe
}

// Summary reports whether the site answers any of the node's workloads on a segment, and if so, who does. It sends nothing.
func (m *Monitor) Summary(on state.Segment) (outcome.Result, probe.Neighbor) {
	m.mu.Lock()
	defer m.mu.Unlock()
	result := outcome.Untested
	for _, s := range m.subnetsOn(on) {
		switch e := s.accepted; {
		case e == nil || len(s.members) == 0:
		case e.Reply == outcome.Passed:
			return outcome.Passed, e.hop
		case e.Responder.IsValid():
			return outcome.Passed, e.responder
		case e.Reply == outcome.Failed:
			result = outcome.Failed
		}
	}
	return result, probe.Neighbor{}
}

// IsOwnWorkload reports whether a host runs on this node, and so answers even if the node is cut off.
func (m *Monitor) IsOwnWorkload(on state.Segment, host probe.Neighbor) bool {
	reply := sitesurvey.Result{Question: sitesurvey.Question{Host: host.Addr}, MAC: host.MAC.String()}
	return len(m.withoutOwnWorkloads(on, sitesurvey.Results{reply})) == 0
}

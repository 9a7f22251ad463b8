// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

var gateway = netip.MustParseAddr("192.0.2.1")

func TestLargestPassing(t *testing.T) {
	for _, c := range [][3]int{{1500, 1500, 1500}, {9000, 1500, 1500}, {9000, 1504, 1500}, {9000, 8950, 8950}, {1500, 1499, 1499}, {1500, 1024, 0}} {
		mtu, limit, want := c[0], c[1], c[2]
		if got := largestPassing(mtu, 0, func(_ probe.Patience, size int) bool { return size <= limit }); got != want {
			t.Errorf("MTU %d with a limit of %d: got %d, want %d", mtu, limit, got, want)
		}
	}
}

func TestLostProbeIsNoMTU(t *testing.T) {
	probes := 0
	got := largestPassing(9000, 0, func(probe.Patience, int) bool {
		probes++
		return probes > 1
	})
	if got != 9000 {
		t.Errorf("got %d", got)
	}
}

func subnetWith(n int) *subnet {
	s := &subnet{segment: &segment{}, members: map[string]*member{}}
	addr := gateway
	for i := range n {
		addr = addr.Next()
		a := state.Attachment{ContainerID: fmt.Sprint(i), Sequence: uint64(i)}
		s.put(time.Now(), workload{Attachment: a, source: addr, exclusive: netip.PrefixFrom(addr, 24), nextHop: gateway, mtu: 1500})
	}
	return s
}

func TestFaultIsConfirmedAndAnnouncedOnce(t *testing.T) {
	s := subnetWith(100)
	for i, step := range []struct {
		reply           outcome.Result
		changed, events int
	}{{outcome.Passed, 100, 0}, {outcome.Failed, 0, 0}, {outcome.Passed, 0, 0}, {outcome.Failed, 0, 0}, {outcome.Failed, 100, 1}, {outcome.Failed, 0, 0}, {outcome.Passed, 100, 1}} {
		s.record(time.Now(), examination{Observation: siterules.Observation{Peer: gateway, PeerRole: siterules.RoleGateway, Reply: step.reply, HasAnswered: s.hasAnswered}})
		if changed, events := s.takeChanges(); len(changed) != step.changed || len(events) != step.events {
			t.Errorf("step %d: %d entries change, with %d Events", i, len(changed), len(events))
		}
	}
}

func TestContradictionCausesOneExamination(t *testing.T) {
	s := subnetWith(1)
	now := time.Now()
	healthy := examination{Observation: siterules.Observation{Peer: gateway, PeerRole: siterules.RoleGateway, Reply: outcome.Passed}, byPing: true}
	s.record(now, healthy)
	s.examineSoon(now)
	if s.steadyState() != nil || s.due.Sub(now) > settleTime {
		t.Errorf("one ping would settle the contradiction, or the examination is late: it is due in %v", s.due.Sub(now))
	}
	s.record(now, healthy)
	if s.steadyState() == nil {
		t.Error("the segment doesn't return to one probe after a good examination")
	}
}

func TestForgedARPCausesFewProbes(t *testing.T) {
	s := subnetWith(1)
	m := s.members[s.senders()[0].Key()]
	probes := 0
	for began, second := time.Now(), 0; second < 60; second++ {
		now := began.Add(time.Duration(second) * time.Second)
		s.hear(now, probe.ARP{SenderMAC: "02:00:00:00:00:02", Sender: m.source, Target: gateway}, false)
		if m.conflict.isDue(now) {
			probes++
			m.conflict.record(now, false)
		}
	}
	if probes != 2 {
		t.Errorf("got %d probes in a minute", probes)
	}
}

func TestTraceSendsNothingForReplacedPod(t *testing.T) {
	s := subnetWith(3)
	own := s.senders()[2]
	r := Request{Key: own.Key()}
	if got := s.sendersFor(r, own); len(got) != 2 || got[0].Key() != own.Key() {
		t.Errorf("the pod isn't the first of two senders: %v", got)
	}
	s.members[own.Key()].double.raise(time.Now())
	if got := s.sendersFor(r, own); len(got) != 1 || got[0].Key() == own.Key() {
		t.Errorf("another pod should send once the MAC address was heard from outside: %v", got)
	}
}

func TestLimitOfAnnouncementsSurvivesNewSubnet(t *testing.T) {
	old := subnetWith(1)
	w := old.senders()[0]
	now := time.Now()
	for range maxDefenses {
		old.members[w.Key()].recordDouble(now, false)
	}
	s := subnetWith(0)
	s.takeOver(now, old, w)
	if s.members[w.Key()].recordDouble(now, false) {
		t.Errorf("the pod is announced more than %d times in a row", maxDefenses)
	}
}

func TestLostGatewayIsAProblem(t *testing.T) {
	for _, hasAnswered := range []bool{false, true} {
		s := subnetWith(1)
		s.accepted = &examination{Observation: siterules.Observation{Peer: gateway, PeerRole: siterules.RoleGateway, Reply: outcome.Failed, HasAnswered: hasAnswered}}
		s.accepted.Responder = gateway.Prev()
		if r := s.resultOf(&member{workload: s.senders()[0]}); r.Verdict != sitereport.Reachable || r.Problem.Advisory == hasAnswered {
			t.Errorf("the gateway has answered before: %t; got %+v", hasAnswered, r)
		}
	}
}

func TestUnknownSizeIsMeasuredAgain(t *testing.T) {
	s := subnetWith(1)
	for i, step := range []struct {
		passes   int
		isSteady bool
	}{{1500, true}, {0, false}, {0, true}} {
		s.record(time.Now(), examination{Observation: siterules.Observation{Peer: gateway, Reply: outcome.Passed, MTU: 1500, Passes: step.passes}})
		if isSteady := s.steadyState() != nil; isSteady != step.isSteady {
			t.Errorf("step %d: one probe is enough: %t", i, isSteady)
		}
	}
}

func TestSilentGatewayWithoutAnAddress(t *testing.T) {
	s := subnetWith(1)
	s.accepted = &examination{Observation: siterules.Observation{Peer: gateway, PeerRole: siterules.RoleGateway, Reply: outcome.Failed, HasAnswered: true}}
	if r := s.resultOf(&member{}); r.Verdict != sitereport.Unreachable {
		t.Errorf("a pod that has lost its lease in the outage has %+v", r)
	}
	idle := &member{workload: workload{nextHop: gateway}}
	idle.VM = "trunk"
	if r := s.resultOf(idle); !r.Problem.Advisory {
		t.Errorf("an idle NIC has %+v", r)
	}
}

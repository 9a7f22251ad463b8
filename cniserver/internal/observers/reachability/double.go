// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// A pod is announced at most maxDefenses times, until its MAC address has not been heard from outside for calmTime. Otherwise the
// nodes of two live pods with one MAC address would answer each other for ever.
const (
	maxDefenses = 5
	calmTime    = 5 * time.Minute
)

// Another host has a member's addresses if sightingsOfDouble tests have found them in use outside, with at most sightingGap between
// them. Fewer may be due to a predecessor, or to a reflection whose test has lost its frame.
const (
	sightingsOfDouble = 3
	sightingGap       = 2 * time.Minute
)

// sightings is a series of tests, before each of which a broadcast with a member's MAC and IP address has arrived from outside.
type sightings struct {
	count int
	last  time.Time
	// isPending says that such a broadcast has arrived since the last test.
	isPending bool
}

func (s sightings) countAt(now time.Time) int {
	if now.Sub(s.last) > sightingGap {
		return 0
	}
	return s.count
}

// afterTest returns the series after a test. mayBeOwn says that the sender may be the workload itself, or its successor.
func (s sightings) afterTest(now time.Time, mayBeOwn bool) sightings {
	switch {
	case mayBeOwn:
		return sightings{}
	case s.isPending:
		return sightings{count: s.countAt(now) + 1, last: now}
	}
	return s
}

func (m member) hasLiveDouble(now time.Time) bool {
	return m.sightings.countAt(now) >= sightingsOfDouble
}

// suspectsDouble reports whether a double is about to be reported, so that a reflection must not be missed.
func (s *subnet) suspectsDouble(now time.Time) bool {
	for _, m := range s.members {
		if m.sightings.countAt(now) > 0 && !m.hasLiveDouble(now) {
			return true
		}
	}
	return false
}

// conflictProblem returns the problem of a member whose address another host has, or the zero value.
func (m member) conflictProblem(now time.Time) entryproblem.Problem {
	if m.hasLiveDouble(now) && m.source.IsValid() {
		return siterules.DoubleProblem(m.sourceMAC(), m.source)
	}
	return m.conflict.problem
}

// confirmDoubles lets the members send again whose MAC address was heard from outside, if their pods still exist.
//
// The switches have then learned the address elsewhere, as when a lost node returns with the pod's predecessor. A quiet
// pod would stay unreachable until their entries expire, so it is announced again.
func (m *Monitor) confirmDoubles(ctx context.Context, s *subnet) {
	for _, suspect := range m.dueMembers(s, func(each *member) *suspicion { return &each.double }) {
		mayBeReplaced := m.cfg.IsSound(ctx, suspect.Attachment) != outcome.Passed
		mayHaveLeft := mayBeReplaced || m.mayHaveMigrated(ctx, suspect)
		defends := false
		m.withMember(s, suspect.workload, func(tested *member) {
			tested.sightings = tested.sightings.afterTest(time.Now(), mayHaveLeft || time.Since(s.lastReflected) < calmTime)
			defends = tested.recordDouble(time.Now(), mayBeReplaced)
		})
		if defends && m.cfg.Announce != nil {
			m.cfg.Announce(suspect.Key())
		}
	}
}

// mayHaveMigrated reports whether a guest that was heard from outside again is silent here. The source of a migration may stay
// attached for minutes, so only the guest can tell. It isn't asked after the first sighting, which every migration causes.
func (m *Monitor) mayHaveMigrated(ctx context.Context, suspect member) bool {
	if !probe.NeedsConfirmation(suspect.Attachment) || suspect.sightings.countAt(time.Now()) == 0 {
		return false
	}
	return m.prober.ConfirmPairing(ctx, suspect.asSource(), suspect.sourcePrefix()) != nil
}

// hasAnsweringDouble reports whether a host outside of the node has answered a capture's probe with both of a workload's addresses.
// That finds a double which never sends a broadcast.
//
// The host may be the workload's successor, or a guest that has migrated, so the workload must still be here. And a switch may have
// answered in the workload's place, so the host has to answer a unicast too. That gets to it only until the workload sends again.
func (m *Monitor) hasAnsweringDouble(ctx context.Context, c *probe.Capture, w workload) bool {
	const attempts = 4
	isDouble := func(p probe.ARP) bool {
		return p.IsReply && p.VLAN == w.VLAN && p.Sender == w.source && p.SenderMAC == w.sourceMAC()
	}
	if c.MayReturn() || !slices.ContainsFunc(fromOutside(c.Recorded()), isDouble) || m.cfg.IsSound(ctx, w.Attachment) != outcome.Passed {
		return false
	}
	if probe.NeedsConfirmation(w.Attachment) && m.prober.ConfirmPairing(ctx, w.asSource(), w.sourcePrefix()) != nil {
		return false
	}
	for range attempts {
		mac := c.Probe(ctx, brief, c.AsUplink, probe.Neighbor{Addr: w.source}, 0)
		if mac.String() == w.sourceMAC() && c.Probe(ctx, brief, c.AsUplink, probe.Neighbor{Addr: w.source, MAC: mac}, 0) != nil {
			return true
		}
	}
	return false
}

// recordDouble notes whether the member may have a successor, and reports whether to announce it again. A guest is never
// announced, because it may have migrated.
func (m *member) recordDouble(now time.Time, mayBeReplaced bool) (defends bool) {
	if now.Sub(m.double.tested) > calmTime {
		m.defenses = 0
	}
	m.double.record(now, mayBeReplaced)
	if mayBeReplaced || m.IsVM() || m.defenses >= maxDefenses {
		return false
	}
	m.defenses++
	return true
}

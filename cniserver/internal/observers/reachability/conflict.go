// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// conflictWait is how long another host has to answer a probe for a workload's address.
const conflictWait = 500 * time.Millisecond

// lookupPeriod says that every third test of an address is a lookup in place of a probe, which a fabric may drop.
const lookupPeriod = 3

// maxRivals is how many hosts one test asks by unicast.
const maxRivals = 3

// holderSearch says how to look for another host with a workload's address.
type holderSearch struct {
	probes, looksUp bool
	// rival is a host to ask in any case, or "". A fabric knows only the one of two hosts that has spoken last.
	rival string
}

// nextHolderSearch returns a search that takes one frame, unless there is a conflict.
func (m *member) nextHolderSearch() holderSearch {
	looksUp := m.rival == "" && (m.conflictTests+1)%lookupPeriod == 0
	return holderSearch{probes: !looksUp, looksUp: looksUp, rival: m.rival}
}

// spendSpareFrame makes the address that was tested longest ago due, which finds a host that never speaks first. There is no
// spare frame if the subnet's sender has to confirm its addresses, because that reply goes to the site too.
func (s *subnet) spendSpareFrame(now time.Time) {
	if s.isSpareFrameSpent {
		s.isSpareFrameSpent = false
		return
	}
	if s.lacksRoutedSender() {
		s.retryOneSender(now)
		return
	}
	if sender := s.members[s.last.sender]; sender != nil && (probe.NeedsConfirmation(sender.Attachment) || s.retriesPing()) {
		return
	}
	members := slices.DeleteFunc(slices.Collect(maps.Values(s.members)), func(m *member) bool { return !m.exclusive.IsValid() })
	if len(members) > 0 {
		slices.MinFunc(members, func(a, b *member) int { return a.conflict.tested.Compare(b.conflict.tested) }).conflict.due = now
	}
}

// testConflicts asks whether other hosts have the addresses that are due. It leaves the frame budget to ADDs and renewals first.
func (m *Monitor) testConflicts(ctx context.Context, s *subnet) {
	if framebudget.From(ctx).HasQueue() {
		return
	}
	suspects := m.dueMembers(s, func(each *member) *suspicion { return &each.conflict })
	m.locked(func() {
		if isStartingPods := time.Since(s.lastAdd) < settleTime; isStartingPods {
			suspects = suspects[:min(len(suspects), 1)]
		}
	})
	var tests panics.Group
	for _, suspect := range suspects {
		tests.Go(func() {
			other, _ := m.findOtherHolder(ctx, suspect.workload, suspect.nextHolderSearch()) // a test that can't run finds nothing
			m.withMember(s, suspect.workload, func(tested *member) {
				tested.recordHolder(time.Now(), other)
				tested.conflictTests++
			})
		})
	}
	tests.Wait()
}

// recordHolder notes the result of findOtherHolder. A double is often missed, because the switches deliver to whichever host has
// sent last. So it is looked for again until its series of outsideUses ends.
func (m *member) recordHolder(now time.Time, other string) {
	if other == m.sourceMAC() {
		m.outsideUses = outsideUses{count: usesOfDouble, last: now}
		other = ""
	}
	m.conflict.recordProblem(now, siterules.ConflictProblem(other, m.exclusive.Addr()))
	m.rival = other
	if m.hasLiveDouble(now) {
		m.conflict.due = now.Add(faultInterval)
	}
}

// findOtherHolder returns the MAC address of a host outside of the node that answers for a workload's address, or "". That may be
// the workload's own MAC address.
func (m *Monitor) findOtherHolder(ctx context.Context, w workload, search holderSearch) (other string, err error) {
	if !w.exclusive.IsValid() || !w.Segment().HasOutsideHosts() {
		return "", errors.New("the node tests only leased and static IPv4 addresses on localnet networks")
	}
	addr := w.exclusive.Addr()
	control := probe.ControlAddress(w.exclusive, w.nextHop)
	var silence error
	err = m.prober.WithCapture(ctx, w.Segment(), []netip.Addr{addr, control}, func(c *probe.Capture) {
		// With several uplinks the probe may come back, and a guest that is still checking its address would give that up.
		if c.MayReturn() && probe.NeedsConfirmation(w.Attachment) {
			silence = m.prober.ConfirmPairing(ctx, w.Attachment, w.sourcePrefix())
		}
		if silence != nil {
			return
		}
		other = m.searchHolder(ctx, c, w, search)
		if other == "" && m.hasAnsweringDouble(ctx, c, w) {
			other = w.sourceMAC()
			return
		}
		if other != "" && c.Probe(ctx, quick, c.AsUplink, probe.Neighbor{Addr: control}, 0).String() == other {
			other = "" // it is a proxy, which answers for every address
		}
	})
	return other, cmp.Or(err, silence)
}

// searchHolder returns the MAC address of another host that answers a unicast for a workload's address, or "". The reply to a
// broadcast may come from a switch that remembers an earlier holder.
func (m *Monitor) searchHolder(ctx context.Context, c *probe.Capture, w workload, search holderSearch) string {
	addr := w.exclusive.Addr()
	if search.probes {
		c.Send(ctx, c.AsUplink, probe.Neighbor{Addr: addr}, 0)
	}
	if search.looksUp {
		c.SendLookup(ctx, addr)
	}
	if backoff.Sleep(ctx, conflictWait) != nil {
		return ""
	}
	others := []string{search.rival}
	for _, packet := range fromOutside(c.Recorded()) {
		if packet.VLAN == w.VLAN && packet.Sender == addr && !slices.Contains(others, packet.SenderMAC) {
			others = append(others, packet.SenderMAC)
		}
	}
	others = slices.DeleteFunc(others, func(mac string) bool { return mac == "" || m.isOwnMAC(w, mac) })
	for _, other := range others[:min(len(others), maxRivals)] {
		mac, _ := net.ParseMAC(other) // package probe has formatted it
		if c.Probe(ctx, comparing, c.AsUplink, probe.Neighbor{Addr: addr, MAC: mac}, 0) != nil {
			return other
		}
	}
	return ""
}

// fromOutside leaves out the packets of senders on the node, including those that have come back through another uplink.
func fromOutside(packets []probe.ARP) []probe.ARP {
	isLocal := map[string]bool{}
	for _, p := range packets {
		if p.IsOutgoing {
			isLocal[p.SenderMAC] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(packets), func(p probe.ARP) bool { return isLocal[p.SenderMAC] })
}

// isOwnMAC reports whether a MAC address belongs to any interface of a workload. Linux answers ARP on all of them, and a guest that
// has just migrated does so from outside.
func (m *Monitor) isOwnMAC(w workload, mac string) bool {
	for _, a := range m.cfg.Ports.Records.All() {
		isStation := slices.ContainsFunc(a.Stations, func(s state.Station) bool { return s.MAC == mac })
		if a.UID == w.UID && (a.MAC == mac || isStation) {
			return true
		}
	}
	return false
}

// A pod is announced at most maxDefenses times, until its MAC address has not been heard from outside for calmTime. Otherwise the
// nodes of two live pods with one MAC address would answer each other for ever.
const (
	maxDefenses = 5
	calmTime    = 5 * time.Minute
)

// Another host has a member's addresses if usesOfDouble tests have found them in use outside, with at most longestUseGap between
// them. Fewer may be due to a predecessor, or to a reflection whose test has lost its frame.
const (
	usesOfDouble  = 3
	longestUseGap = 2 * time.Minute
)

// outsideUses is a series of tests, before each of which a broadcast with a member's MAC and IP address has arrived from outside.
type outsideUses struct {
	count int
	last  time.Time
	// isPending says that such a broadcast has arrived since the last test.
	isPending bool
}

func (s outsideUses) countAt(now time.Time) int {
	if now.Sub(s.last) > longestUseGap {
		return 0
	}
	return s.count
}

// afterTest returns the series after a test. mayBeOwn says that the sender may be the workload itself, or its successor.
func (s outsideUses) afterTest(now time.Time, mayBeOwn bool) outsideUses {
	switch {
	case mayBeOwn:
		return outsideUses{}
	case s.isPending:
		return outsideUses{count: s.countAt(now) + 1, last: now}
	}
	return s
}

func (m member) hasLiveDouble(now time.Time) bool {
	return m.outsideUses.countAt(now) >= usesOfDouble
}

// suspectsDouble reports whether a double is about to be reported, so that a reflection must not be missed.
func (s *subnet) suspectsDouble(now time.Time) bool {
	for _, m := range s.members {
		if m.outsideUses.countAt(now) > 0 && !m.hasLiveDouble(now) {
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
			tested.outsideUses = tested.outsideUses.afterTest(time.Now(), mayHaveLeft || time.Since(s.lastReflected) < calmTime)
			defends = tested.recordDouble(time.Now(), mayBeReplaced)
		})
		if defends && m.cfg.Announce != nil {
			m.cfg.Announce(suspect.Key())
		}
	}
}

// mayHaveMigrated reports whether a guest that was heard from outside again is silent here. The source of a migration may stay
// attached for minutes, so only the guest can tell. It isn't asked the first time that it is heard, which every migration causes.
func (m *Monitor) mayHaveMigrated(ctx context.Context, suspect member) bool {
	if !probe.NeedsConfirmation(suspect.Attachment) || suspect.outsideUses.countAt(time.Now()) == 0 {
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

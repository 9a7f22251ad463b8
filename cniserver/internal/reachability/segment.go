// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	// interval is the time between two measurements. Each takes two frames, so no minute has more than four.
	interval = 31 * time.Second
	// faultInterval takes its place while there is a fault.
	faultInterval = 15 * time.Second
	// settleTime is the pause before a new workload is tested, and before a test that confirms a fault.
	settleTime = 2 * time.Second
	// maxWitnesses is how many outside hosts are remembered.
	maxWitnesses = 3
)

// withJitter lengthens an interval by up to a second, so that segments and nodes don't stay in step after a common event.
func withJitter(d time.Duration) time.Duration { return d + rand.N(time.Second) }

// segment is what the node knows about one broadcast domain. Monitor.mu guards it.
type segment struct {
	on      state.Segment
	members map[string]*member // by the attachment's key
	// wake tells the segment's goroutine that something may be due sooner.
	wake chan struct{}

	// due is the time of the next measurement.
	due time.Time
	// lastAdd is when a workload was last added.
	lastAdd time.Time
	// last is the newest examination, and accepted the one that the verdicts follow. They are nil at first.
	last, accepted *examination
	hasAnswered    bool
	sizes          sizeHistory
	// isInDoubt says that a test outside the measurements has contradicted the last examination.
	isInDoubt bool
	// steadyRounds counts the measurements since the last examination.
	steadyRounds int
	// isSpareFrameSpent says that the present measurement has caused a second frame already.
	isSpareFrameSpent bool
	// wasCutOff says that an entry was unreachable when the daemon started.
	wasCutOff bool
	// answersStrangers says whether the site answers the probes of a node without workloads.
	answersStrangers outcome.Result
	// witnesses are outside hosts that have exchanged ARP with a member, the latest first.
	witnesses []netip.Addr
	// announced is the reason of the last warning on the Node, or "" if its fault has ended.
	announced string
}

// member is an attachment on a segment.
type member struct {
	workload
	// isInherited says that the attachment is older than the daemon, and that its entry has not been read yet.
	isInherited bool
	// passedOver is when the member last failed as the segment's sender.
	passedOver time.Time

	// isolation is a fault that only this member has. conflict is another host with its address.
	isolation, conflict suspicion
	// lastClaimant is the other MAC address that was last heard with the member's IP address.
	lastClaimant string
	// rival is the MAC address that the next test for a conflict asks by unicast, or "". conflictTests counts these tests.
	rival         string
	conflictTests int
	// double is pending while the member's MAC address may belong to a successor on another node.
	double suspicion
	// losesPings says that only ARP is answered for the member, perhaps because of a policy.
	losesPings bool
	// asked follows the ARP requests for the member's address.
	asked requestRun
	// published is the last result that was passed on.
	published Result
}

func (m member) canSend() bool { return m.source.IsValid() && !m.mayBeReplaced() }

func (m member) mayBeReplaced() bool { return !m.double.due.IsZero() }

func (s *segment) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// measureSoon moves the next measurement forward.
func (s *segment) measureSoon(now time.Time) {
	if soon := now.Add(settleTime); soon.Before(s.due) {
		s.due = soon
	}
	s.wakeUp()
}

// examineSoon moves the next measurement forward, and makes it a whole examination. The one probe of the steady state can miss
// a fault that another test has seen: a ping still passes while ARP is dropped, until the gateway's cache entry expires.
func (s *segment) examineSoon(now time.Time) {
	s.isInDoubt = true
	s.measureSoon(now)
}

// nextDue returns the time of the segment's next test.
func (s *segment) nextDue() time.Time {
	times := []time.Time{s.due}
	for _, m := range s.members {
		times = append(times, m.isolation.due, m.conflict.due, m.double.due)
	}
	return slices.MinFunc(slices.DeleteFunc(times, time.Time.IsZero), time.Time.Compare)
}

// isCutOff reports whether the site is known not to answer any member.
func (s *segment) isCutOff() bool {
	if s.accepted == nil {
		return s.wasCutOff
	}
	return assess.JudgeSite(s.accepted.SiteObservation).Reason == podevent.SiteUnreachable
}

// steadyState returns the examination that one probe can confirm, or nil if the segment has to be examined.
func (s *segment) steadyState() *examination {
	e := s.accepted
	if e == nil || e != s.last || s.isInDoubt {
		return nil
	}
	verdict := assess.JudgeSite(e.SiteObservation).Verdict
	hasLearned := verdict == sitereport.Unknown && !e.FromNode && s.hasAnswered != e.HasAnswered
	if verdict == sitereport.Unreachable || hasLearned {
		return nil
	}
	return e
}

// retriesPing reports whether this measurement tries again if ICMP passes. That is rare after a while, since a policy may log it.
func (s *segment) retriesPing() bool {
	const atFirst, thenEvery = 4, 20
	return s.last != nil && s.last.Reply == outcome.Passed && !s.last.byPing && (s.steadyRounds < atFirst || s.steadyRounds%thenEvery == 0)
}

// record notes an examination, and plans the next one. Anything but a good result has to come twice before it is accepted.
func (s *segment) record(now time.Time, e examination) {
	j := assess.JudgeSite(e.SiteObservation)
	sparesNodeProbes := s.accepted != nil && s.isCutOff() && s.accepted.OtherMAC == outcome.Passed
	if e.FromNode && sparesNodeProbes && len(s.senders()) > 0 {
		s.due = now.Add(withJitter(faultInterval)) // only a workload can show that this outage is over
		return
	}
	isGood := j.Verdict == sitereport.Reachable && j.Reason == ""
	isRepeated := s.last != nil && assess.JudgeSite(s.last.SiteObservation).Reason == j.Reason && s.last.Reply == e.Reply
	s.last = &e
	s.isInDoubt = false
	s.steadyRounds = 0
	s.learnFrom(e)
	if isGood || isRepeated {
		s.accepted = &e
	}
	needsOtherSender := s.rateSender(now, e, j.Verdict)
	switch {
	case s.accepted != s.last || needsOtherSender:
		s.due = now.Add(settleTime)
	case j.Verdict == sitereport.Unreachable:
		s.due = now.Add(withJitter(faultInterval))
	default:
		s.due = now.Add(withJitter(interval))
	}
}

func (s *segment) learnFrom(e examination) {
	s.sizes.add(e)
	switch {
	case e.Reply == outcome.Passed && e.FromNode:
		s.hasAnswered = true
		s.answersStrangers = outcome.Passed
	case e.Reply == outcome.Passed:
		s.hasAnswered = true
	case e.Relay == outcome.Passed: // a policy drops the probes, so a later outage of the DHCP server must not count as one of the site
		s.hasAnswered = false
	}
}

// judge returns the judgement on a member. The segment must have an accepted examination.
func (s *segment) judge(m *member) assess.SiteJudgement {
	o := s.accepted.SiteObservation
	o.MTU = min(o.MTU, m.mtu)
	switch {
	case m.isolation.finding != "" && !s.isCutOff():
		return assess.SiteJudgement{Verdict: sitereport.Unreachable, Reason: podevent.SiteUnreachable, Evidence: m.isolation.finding}
	case m.conflict.finding != "" && !s.isCutOff():
		return assess.SiteJudgement{Verdict: sitereport.Unknown, Reason: podevent.DuplicateAddress, Evidence: m.conflict.finding}
	}
	return assess.JudgeSite(o)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	// interval is the time between two measurements. Each takes two frames, so no minute has more than four.
	interval = 31 * time.Second
	// faultInterval takes its place while there is a fault.
	faultInterval = 15 * time.Second
	// settleTime is the pause before a new workload is tested, and before a test that confirms a fault.
	settleTime = 2 * time.Second
	// quietTime is longer than the pause between the probes of other nodes.
	quietTime = 35 * time.Second
	// evidenceLasts is how long a finding may rest on something that the node has overheard, and can't test again.
	evidenceLasts = time.Hour
	// maxOutsideHosts is how many outside hosts are remembered.
	maxOutsideHosts = 3
)

// withJitter lengthens an interval by up to a second, so that subnets and nodes don't stay in step after a common event.
func withJitter(d time.Duration) time.Duration { return d + rand.N(time.Second) }

// subnet is what the node knows about the workloads of a segment that share a way to the site. Monitor.mu guards it.
type subnet struct {
	on      state.Segment
	segment *segment
	scope   scope
	members map[string]*member // by the attachment's key
	// role is that of the scope's next hop.
	role string
	// wake tells the subnet's goroutine that something may be due sooner.
	wake chan struct{}

	// due is the time of the next measurement.
	due time.Time
	// lastMeasured is when the last one ended.
	lastMeasured time.Time
	// lastAdd is when a workload was last added.
	lastAdd time.Time
	// last is the newest examination, and accepted the one that the verdicts follow. They are nil at first.
	last, accepted *examination
	hasAnswered    bool
	sizes          sizeHistory
	// hasAnsweredItself is hasAnswered without the replies to broadcasts, which may have come from a switch.
	hasAnsweredItself bool
	// lastHop is the next hop as it last answered.
	lastHop probe.Neighbor
	// These three are as in siterules.Observation.
	silentSince              time.Time
	hadUplink, answersSource bool
	// provenSender is the key of a member whose pings have crossed the router of a layer2 network, or "".
	provenSender string
	// reflection is pending while the node's own frames may be coming back. lastReflected is when they last did.
	reflection    suspicion
	lastReflected time.Time
	// needsExamination says that a test outside the measurements has contradicted the last examination.
	needsExamination bool
	// lastRequested is when Monitor.MeasureNow last asked for a measurement. isRequestPending is true until that measurement has ended.
	lastRequested    time.Time
	isRequestPending bool
	// steadyRounds counts the measurements since the last examination.
	steadyRounds int
	// isSpareFrameSpent says that the present measurement has caused a second frame already.
	isSpareFrameSpent bool
	// wasCutOff says that an entry was unreachable when the daemon started.
	wasCutOff bool
	// answersStrangers says whether the site answers the probes of a node without workloads.
	answersStrangers outcome.Result
	// outsideHosts are hosts outside of the node that have exchanged ARP with a member, the latest first.
	outsideHosts []netip.Addr
	// unansweredNeighbor is the last host other than the peer that has repeated its ARP requests for a member, and so has probably
	// got no reply. Observations and entries have its result and its address in their fields Caller.
	unansweredNeighbor requestRun
	// rivalTests is by the address of the DHCP server whose subnet was tested.
	rivalTests map[netip.Addr]rivalTest
	// announced is the judgement that the Events on the Node follow. warned is that of the last warning, until its fault has ended.
	announced, warned siterules.Judgement
}

// member is an attachment on a subnet.
type member struct {
	workload
	// isInherited says that the attachment is older than the daemon, and that its entry has not been read yet.
	isInherited bool
	// passedOver is when the member last failed as the subnet's sender.
	passedOver time.Time

	// asNeighbor is the last comparison of another member with this one.
	asNeighbor neighborTest
	// isolation is a fault that only this member has. conflict is another host with its address.
	isolation, conflict suspicion
	// silence is a guest that doesn't answer for its address.
	silence suspicion
	// lastClaimant is the other MAC address that was last heard with the member's IP address.
	lastClaimant string
	// rival is the MAC address that the next test for a conflict asks by unicast, or "". conflictTests counts these tests.
	rival         string
	conflictTests int
	// double is pending while the member's MAC address may belong to a successor on another node.
	double suspicion
	// defenses counts the recent announcements that double has caused.
	defenses int
	// outsideUses tells a lasting double from a passing one.
	outsideUses outsideUses
	// losesPings says that only ARP is answered for the member, perhaps because of a policy.
	losesPings bool
	// lacksRoute says that the member had no route through its gateway when that was last silent.
	lacksRoute bool
	// asked follows the ARP requests for the member's address. askedInVain is the last series that looked unanswered.
	asked, askedInVain requestRun
	// published is the last result that was passed on.
	published Result
}

type neighborTest struct {
	time        time.Time
	wasAnswered bool
}

func (m member) canSend() bool {
	return m.source.IsValid() && !m.mayBeReplaced() && !m.hasLiveDouble(time.Now())
}

// isAskedInVain reports whether a neighbor has lately kept asking for the member's address, or its outage rests on that.
func (m member) isAskedInVain(now time.Time) bool {
	return m.askedInVain.isRecent(now) || m.published.Problem.Caller.IsValid()
}

func (m member) mayBeReplaced() bool { return !m.double.due.IsZero() }

func (s *subnet) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// measureSoon moves the next measurement forward.
func (s *subnet) measureSoon(now time.Time) {
	if soon := now.Add(settleTime); soon.Before(s.due) {
		s.due = soon
	}
	s.wakeUp()
}

// examineSoon moves the next measurement forward, and makes it a whole examination. The one probe of the steady state can miss
// a fault that another test has seen: a ping still passes while ARP is dropped, until the gateway's cache entry expires.
func (s *subnet) examineSoon(now time.Time) {
	s.needsExamination = true
	s.measureSoon(now)
}

// nextDue returns the time of the subnet's next test.
func (s *subnet) nextDue() time.Time {
	if s.reflection.hasFailed {
		return s.reflection.due
	}
	times := []time.Time{s.due, s.reflection.due}
	for _, m := range s.members {
		times = append(times, m.isolation.due, m.conflict.due, m.double.due, m.silence.due)
	}
	return slices.MinFunc(slices.DeleteFunc(times, time.Time.IsZero), time.Time.Compare)
}

// isCutOff reports whether the site is known not to answer any member.
func (s *subnet) isCutOff() bool {
	if s.accepted == nil {
		return s.wasCutOff
	}
	return siterules.Judge(s.accepted.Observation).Reason == podevent.SiteUnreachable
}

// steadyState returns the examination that one probe can confirm, or nil if the subnet has to be examined.
func (s *subnet) steadyState() *examination {
	e := s.accepted
	if e == nil || e != s.last || s.needsExamination {
		return nil
	}
	j := siterules.Judge(e.Observation)
	hasLearned := e.Reply == outcome.Failed && !e.FromNode && !e.IsProxied && s.hasAnswered != e.HasAnswered
	mayBeOutage := j.Verdict == sitereport.Unknown && (j.Reason != "" || s.unansweredNeighbor.isRecent(time.Now()))
	if j.Verdict == sitereport.Unreachable || hasLearned || mayBeOutage {
		return nil
	}
	return e
}

// retriesPing reports whether this measurement tries again if ICMP passes. That is rare after a while, since a policy may log it.
func (s *subnet) retriesPing() bool {
	const atFirst, thenEvery = 4, 20
	return s.last != nil && s.last.Reply == outcome.Passed && !s.last.byPing && (s.steadyRounds < atFirst || s.steadyRounds%thenEvery == 0)
}

// record notes an examination, and plans the next one. Anything but a good result has to come twice before it is accepted.
func (s *subnet) record(now time.Time, e examination) {
	wasCutOff := s.accepted != nil && s.isCutOff()
	if wasCutOff && e.missesGateway() && e.OtherSubnet != outcome.Passed {
		e.Caller = cmp.Or(e.Caller, s.accepted.Caller) // A neighbor that has given up has still shown where this outage is.
	}
	j := siterules.Judge(e.Observation)
	sparesNodeProbes := wasCutOff && s.accepted.OtherMAC == outcome.Passed
	outlastsLeases := wasCutOff && e.IsRouted && e.Relay == outcome.Failed && s.hasPod()
	if e.FromNode && (sparesNodeProbes && len(s.senders()) > 0 || outlastsLeases) {
		s.due = now.Add(withJitter(faultInterval)) // only a workload can show that this outage is over
		return
	}
	isGood := j.Verdict == sitereport.Reachable && j.Reason == ""
	isRepeated := s.last != nil && siterules.Judge(s.last.Observation).Reason == j.Reason && s.last.Reply == e.Reply
	// A few lost frames can leave the size unknown, and routine measurements would then never test it again.
	hasLostSize := s.last != nil && s.last.Passes > 0 && e.Reply == outcome.Passed && e.Passes == 0
	s.alertSiblings(now, e)
	s.noteSilence(now, e)
	hasSuspects := s.suspectUnanswered(now, e) // Their outage stays until they have been tested.
	s.last = &e
	s.lastMeasured = now
	s.needsExamination = false
	s.isRequestPending = false
	s.steadyRounds = 0
	s.learnFrom(e)
	if (isGood || isRepeated) && !hasLostSize && !hasSuspects {
		s.accepted = &e
	}
	needsOtherSender := s.rateSender(now, e, j.Verdict)
	if s.accepted != s.last || needsOtherSender {
		s.due = now.Add(settleTime)
		return
	}
	s.queueUp(now)
}

// missesGateway reports whether a gateway that the workloads need has stopped answering.
func (e examination) missesGateway() bool {
	return e.Reply == outcome.Failed && e.HasAnswered && e.PeerRole == siterules.RoleGateway && !e.IsPeerUnused
}

// hasPod reports whether a member is a pod. Unlike a guest, it keeps asking for a lease, and so shows when an outage is over.
func (s *subnet) hasPod() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.members)), func(m *member) bool { return !m.IsVM() })
}

// noteSilence keeps track of a peer that doesn't answer the subnet's sender.
func (s *subnet) noteSilence(now time.Time, e examination) {
	if e.Reply != outcome.Failed {
		s.silentSince = time.Time{}
		return
	}
	if e.IsRouted && e.Relay == outcome.Passed { // A policy drops the probes, so a later outage of the DHCP server is none of the site.
		s.hasAnswered = false
	}
	if !s.silentSince.IsZero() {
		return
	}
	s.silentSince = now
	if e.Received == outcome.Passed || e.Peer.Is6() && !e.IsRouted { // The node doesn't listen to IPv6, and so gets no hint from it.
		s.reflection.due = now
	}
}

func (s *subnet) learnFrom(e examination) {
	s.sizes.add(e)
	s.hadUplink = s.hadUplink || e.HasUplink == outcome.Passed
	if e.Reply != outcome.Passed {
		return
	}
	s.hasAnswered = true
	s.hasAnsweredItself = true
	s.hadUplink = e.HasUplink == outcome.Passed // The peer may be on the node.
	s.answersSource = false
	s.lastHop = e.hop
	if e.FromNode {
		s.answersStrangers = outcome.Passed
	}
}

// isQuiet reports whether no ARP has arrived on the VLAN lately, nor at any time since the peer fell silent.
func (s *subnet) isQuiet(now time.Time) bool {
	last := s.segment.lastArrival
	return !last.IsZero() && now.Sub(last) > quietTime && (s.silentSince.IsZero() || last.Before(s.silentSince))
}

// segment is what the subnets of one broadcast domain share. Monitor.mu guards it.
type segment struct {
	// subnets are in the order of their creation.
	subnets []*subnet
	// lastArrival is when ARP last arrived on the VLAN, or else when the node began to listen. It is zero if the node doesn't.
	lastArrival time.Time
	servers     *serverLog
	// serversWarning is the message of the last Event on the Node about DHCP servers that differ, while that lasts.
	serversWarning string
}

// scope says which workloads of a segment share a measurement: those with the same next hop, or without one, those with the same
// prefix. It is zero for workloads with neither, and on a layer2 network.
type scope struct {
	nextHop netip.Addr
	prefix  netip.Prefix
}

// subnetsOn returns the subnets of a segment. The caller holds m.mu, as for the other methods here.
func (m *Monitor) subnetsOn(on state.Segment) []*subnet {
	if found := m.segments[on]; found != nil {
		return found.subnets
	}
	return nil
}

// findSubnet returns the first subnet of a segment that matches, or nil.
func (m *Monitor) findSubnet(on state.Segment, matches func(*subnet) bool) *subnet {
	subnets := m.subnetsOn(on)
	if i := slices.IndexFunc(subnets, matches); i >= 0 {
		return subnets[i]
	}
	return nil
}

// subnetOfMember returns the subnet that has an attachment now, or nil.
func (m *Monitor) subnetOfMember(on state.Segment, key string) *subnet {
	return m.findSubnet(on, func(s *subnet) bool { return s.members[key] != nil })
}

// subnetIn returns a subnet whose next hop is in a prefix, or nil. All IPv6 routers count as one.
func (m *Monitor) subnetIn(on state.Segment, prefix netip.Prefix) *subnet {
	return m.findSubnet(on, func(s *subnet) bool {
		return on.IsRouted() || prefix.Contains(s.scope.nextHop) || prefix.Addr().Is6() && s.scope.nextHop.Is6()
	})
}

// subnetFor returns the subnet to which a workload belongs, or nil if that doesn't exist yet. A workload without a gateway joins
// its neighbors that have one. One that has lost its address stays where it is, since an outage may have caused that.
func (m *Monitor) subnetFor(w workload) *subnet {
	on := w.Segment()
	exact := m.findSubnet(on, func(s *subnet) bool { return s.scope == w.scope() })
	switch {
	case w.nextHop.IsValid():
		return exact
	case w.prefix.IsValid():
		return cmp.Or(m.subnetIn(on, w.prefix), exact)
	}
	return cmp.Or(m.subnetOfMember(on, w.Key()), exact)
}

func (m *Monitor) addSubnetFor(w workload) *subnet {
	on := w.Segment()
	if m.segments[on] == nil {
		m.segments[on] = &segment{lastArrival: time.Now(), servers: m.serversOn(on)}
	}
	s := &subnet{
		on: on, segment: m.segments[on], scope: w.scope(), role: w.peerRole(),
		members: map[string]*member{}, wake: make(chan struct{}, 1), due: time.Now(),
	}
	s.segment.subnets = append(s.segment.subnets, s)
	m.unwatched = append(m.unwatched, s)
	m.listenTo(on.PhysicalNetwork)
	m.wakeRun()
	return s
}

// lendNextHop lets a workload without a next hop ask that of its neighbors, so that it can be compared with them.
func (s *subnet) lendNextHop(w workload) workload {
	if hop := s.scope.nextHop; !w.nextHop.IsValid() && w.prefix.Contains(hop) && hop != w.source && !w.IsGranted(hop) {
		w.nextHop = hop
		w.borrowedRole = s.role
	}
	return w
}

func (s *subnet) siblings() []*subnet {
	return slices.DeleteFunc(slices.Clone(s.segment.subnets), func(other *subnet) bool { return other == s })
}

// takesTurns reports whether the subnet's measurements count towards the frames of a healthy VLAN.
func (s *subnet) takesTurns() bool {
	e := s.accepted
	return e != nil && (e.Reply != outcome.Untested || e.OtherHosts != outcome.Untested) && !siterules.Judge(e.Observation).IsHarmful()
}

// queueUp plans the next measurement. Without a fault it comes after those of the segment's other subnets, which close up. They are an
// interval apart, so that the frames on a VLAN don't grow with its subnets.
func (s *subnet) queueUp(now time.Time) {
	if siterules.Judge(s.accepted.Observation).IsHarmful() {
		s.due = now.Add(withJitter(faultInterval))
		return
	}
	s.due = now.Add(withJitter(interval))
	if !s.takesTurns() {
		return
	}
	ahead := slices.DeleteFunc(s.siblings(), func(other *subnet) bool { return !other.takesTurns() || other.due.Before(now) })
	slices.SortFunc(ahead, func(a, b *subnet) int { return a.due.Compare(b.due) })
	for _, other := range ahead {
		if s.due.Before(other.due) {
			other.due = s.due
			other.wakeUp()
		}
		s.due = other.due.Add(withJitter(interval))
	}
}

// alertSiblings has the segment's other subnets examined after a change, which may concern the whole VLAN.
func (s *subnet) alertSiblings(now time.Time, e examination) {
	if s.last == nil || s.last.Reply == e.Reply && s.last.Passes == e.Passes && s.last.Responder.IsValid() == e.Responder.IsValid() {
		return
	}
	for _, other := range s.siblings() {
		other.examineSoon(now)
	}
}

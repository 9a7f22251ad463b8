// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// senders returns the workloads that can stand for the subnet, the best first.
func (s *subnet) senders() (senders []workload) {
	members := slices.SortedFunc(maps.Values(s.members), func(a, b *member) int {
		return cmp.Or(
			compareBools(a.isolation.hasFailed, b.isolation.hasFailed),
			compareBools(!a.peer().IsValid(), !b.peer().IsValid()),
			compareBools(a.NetAdmin, b.NetAdmin), // it could drop the probes, or forge replies
			cmp.Compare(b.mtu, a.mtu),
			compareBools(a.Key() != s.provenSender, b.Key() != s.provenSender),
			compareBools(a.losesPings, b.losesPings),
			a.passedOver.Compare(b.passedOver),
			compareBools(probe.NeedsConfirmation(a.Attachment), probe.NeedsConfirmation(b.Attachment)),
			cmp.Compare(a.Sequence, b.Sequence),
		)
	})
	for _, m := range members {
		if m.canSend() {
			senders = append(senders, m.workload)
		}
	}
	return senders
}

// sendersFor returns the workloads to try for a request: its own, which may be the zero value, and one other.
func (s *subnet) sendersFor(r Request, own workload) (senders []workload) {
	if m := s.members[r.Key]; own.source.IsValid() && (m == nil || !m.mayBeReplaced()) {
		senders = append(senders, own)
	}
	others := slices.DeleteFunc(s.senders(), func(w workload) bool { return w.Key() == r.Key || w.mtu < r.MTU })
	senders = append(senders, others[:min(len(others), 1)]...)
	for i, w := range senders {
		senders[i].mtu = cmp.Or(r.MTU, w.mtu)
		if r.On.IsRouted() {
			senders[i].RelayNextHop = cmp.Or(r.Peer, w.RelayNextHop) // the records of older versions lack it
		}
	}
	return senders
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// backgroundOf returns the background for the examination of a workload.
func (s *subnet) backgroundOf(w workload) background {
	now := time.Now()
	b := background{hasAnsweredItself: s.hasAnsweredItself, wasCutOff: s.isCutOff(), sizes: s.sizes, server: w.server, otherSubnet: s.siblingSender()}
	b.known = siterules.Observation{
		Peer: w.peer(), PeerRole: w.peerRole(), IsRouted: s.on.IsRouted(),
		HasAnswered: s.hasAnswered, SilentSince: s.silentSince, HadUplink: s.hadUplink, AnswersSource: s.answersSource, IsQuiet: s.isQuiet(now),
	}
	b.peer = probe.Neighbor{Addr: w.peer()}
	if s.lastHop.Addr == w.peer() {
		b.peer = s.lastHop
	}
	b.known.IsMoved = w.UplinkAtAdd() != w.Uplink() && !s.hasAnsweredItself
	b.known.AnsweredProbes = s.answersStrangers == outcome.Passed
	b.known.IsPeerUnused = len(s.members) > 0 && !slices.ContainsFunc(slices.Collect(maps.Values(s.members)), (*member).hasOwnPeer)
	if s.unansweredNeighbor.isRecent(now) || s.isOutageKnownOnlyFromNeighbor() {
		b.unansweredNeighbor = s.unansweredNeighbor.from
	}
	if s.last != nil {
		b.likelySize = s.last.Passes
	}
	b.outsideHosts = slices.DeleteFunc(slices.Clone(s.outsideHosts), func(addr netip.Addr) bool { return addr == w.nextHop })
	if s.accepted != nil && s.accepted.Responder.IsValid() && !slices.Contains(b.outsideHosts, s.accepted.Responder) {
		b.outsideHosts = append(b.outsideHosts, s.accepted.Responder) // hosts that come and go must not displace it
	}
	others := slices.DeleteFunc(s.senders(), func(other workload) bool {
		return other.Key() == w.Key() || !other.peer().IsValid() || !other.nextHop.IsValid()
	})
	if len(others) <= 2 {
		b.neighbors = others
		return b
	}
	// The first is the likeliest to work. A switch port with a limit on MAC addresses keeps the oldest ones.
	isSuspect := func(w workload) bool {
		m := s.members[w.Key()]
		return m.isolation.hasFailed || m.askedInVain.isRecent(now)
	}
	slices.SortFunc(others, func(a, b workload) int {
		return cmp.Or(compareBools(isSuspect(a), isSuspect(b)), cmp.Compare(a.Sequence, b.Sequence))
	})
	// The others take turns, until the site answers one of them.
	next := slices.MinFunc(others[1:], func(a, b workload) int {
		x, y := s.members[a.Key()].asNeighbor, s.members[b.Key()].asNeighbor
		return cmp.Or(compareBools(!x.wasAnswered, !y.wasAnswered), x.time.Compare(y.time))
	})
	b.neighbors = []workload{others[0], next}
	return b
}

// siblingSender returns a workload of another IPv4 subnet on the segment whose peer has answered, or the zero value.
func (s *subnet) siblingSender() workload {
	for _, other := range s.siblings() {
		if senders := other.senders(); other.hasAnsweredItself && len(senders) > 0 && senders[0].nextHop.Is4() {
			return senders[0]
		}
	}
	return workload{}
}

// forNode returns what the node needs in order to ask the site by itself.
func (s *subnet) forNode() (peer netip.Addr, mtu int, b background) {
	b = s.backgroundOf(workload{})
	b.known.HasAnswered = s.answersStrangers == outcome.Passed || s.isCutOff() && s.hasAnswered
	if s.last != nil {
		peer = s.last.Peer
		b.known.PeerRole = s.last.PeerRole
	}
	for _, m := range s.members {
		peer = cmp.Or(m.peer(), peer)
		mtu = max(mtu, m.mtu)
		b.known.PeerRole = cmp.Or(m.peerRole(), b.known.PeerRole)
		b.expectsDHCP = b.expectsDHCP || m.hasLease
	}
	return peer, mtu, b
}

// rateSender notes how well a member has served as the sender, and reports whether another should be tried at once.
func (s *subnet) rateSender(now time.Time, e examination, verdict sitereport.Verdict) bool {
	const mostTried = 2 // after that, it is probably the site that drops ICMP
	sender := s.members[e.sender]
	if sender == nil {
		return false
	}
	if verdict == sitereport.Unreachable {
		sender.passedOver = now // another workload has to confirm it
	}
	if s.lacksRoutedSender() {
		s.tryOtherSenders(now, sender)
	}
	if e.byPing {
		sender.losesPings = false
	}
	tried := slices.DeleteFunc(slices.Collect(maps.Values(s.members)), func(m *member) bool { return !m.losesPings })
	if e.byPing || e.Reply != outcome.Passed || sender.losesPings || len(tried) >= mostTried {
		return false
	}
	sender.losesPings = true
	return true
}

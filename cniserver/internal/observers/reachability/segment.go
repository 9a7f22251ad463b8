// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

// segment is what the subnets of one broadcast domain share. Monitor.mu guards it.
type segment struct {
	// subnets are in the order of their creation.
	subnets []*subnet
	// lastArrival is when ARP last arrived on the VLAN, or else when the node began to listen. It is zero if the node doesn't.
	lastArrival time.Time
	servers     *serverLog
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
	if s.last == nil || s.last.Reply == e.Reply && s.last.Passes == e.Passes && s.last.Witness.IsValid() == e.Witness.IsValid() {
		return
	}
	for _, other := range s.siblings() {
		other.examineSoon(now)
	}
}

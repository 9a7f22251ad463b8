// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

const (
	// listenPause limits the packets of each kind that the node reads from an uplink to a few hundred a second.
	listenPause = 2 * time.Millisecond
	// A host that has sent unansweredRequests for an address, with at most retryGap between them, has probably got no reply.
	unansweredRequests = 3
	retryGap           = 2 * time.Second
)

// requestRun is a series of ARP requests from one host.
type requestRun struct {
	from  netip.Addr
	count int
	last  time.Time
}

// add counts a request, and reports whether the series looks like retransmissions.
func (r *requestRun) add(now time.Time, from netip.Addr) bool {
	if now.Sub(r.last) > retryGap {
		*r = requestRun{from: from}
	}
	if from != r.from {
		return false
	}
	r.count++
	r.last = now
	return r.count >= unansweredRequests
}

// isRecent reports whether the host can be taken to be still running.
func (r *requestRun) isRecent(now time.Time) bool {
	return r.from.IsValid() && now.Sub(r.last) < interval
}

// listen follows the ARP and the DHCP replies that arrive from a physical network, until no segment is left there or ctx ends.
func (m *Monitor) listen(ctx context.Context, physicalNetwork string) {
	for ctx.Err() == nil && !m.stopListeningIfUnused(physicalNetwork) {
		period, cancel := context.WithTimeout(ctx, interval) // the uplinks may change
		if err := m.listenOnUplinks(period, physicalNetwork); err != nil {
			m.cfg.Log.Debug("can't listen on an uplink; will retry", "physicalNetwork", physicalNetwork, "err", err)
		}
		_ = backoff.Sleep(period, 2*settleTime) // only after a failure is there time left
		cancel()
	}
}

func (m *Monitor) listenOnUplinks(ctx context.Context, physicalNetwork string) error {
	uplinks, err := m.cfg.Links.UplinkInterfaces(ctx, physicalNetwork)
	if err != nil {
		return err
	}
	nodeMACs := probe.SourceMACs(uplinks, physicalNetwork)
	hear := func(packet probe.ARP) {
		m.locked(func() {
			if s := m.segments[state.Segment{PhysicalNetwork: physicalNetwork, VLAN: packet.VLAN}]; s != nil && !packet.IsOutgoing {
				s.hear(time.Now(), packet, nodeMACs, len(uplinks) > 1)
			}
		})
		time.Sleep(listenPause)
	}
	hearServer := func(reply probe.ServerReply) {
		m.hearServer(physicalNetwork, reply)
		time.Sleep(listenPause)
	}
	var listeners sync.WaitGroup
	errs := make([]error, 2*len(uplinks))
	catcher := m.cfg.Ports.Records.Panics
	for i, uplink := range uplinks {
		listeners.Go(func() {
			errs[2*i] = catcher.Try("measure", uplink.Name, func() error { return m.prober.Listen(ctx, uplink, hear) })
		})
		listeners.Go(func() {
			errs[2*i+1] = catcher.Try("measure", uplink.Name, func() error { return m.prober.ListenToServers(ctx, uplink, hearServer) })
		})
	}
	listeners.Wait()
	return errors.Join(errs...)
}

// hear passes an ARP packet that has arrived to the subnets.
func (g *segment) hear(now time.Time, packet probe.ARP, nodeMACs []string, mayBeOwn bool) {
	g.lastArrival = now
	for _, s := range g.subnets {
		if isAdmittedBroadcast(packet) && (slices.Contains(nodeMACs, packet.SenderMAC) || s.hasSender(packet.SenderMAC)) {
			s.suspectReflection(now)
		}
		s.hear(now, packet, mayBeOwn)
	}
}

func isAdmittedBroadcast(packet probe.ARP) bool {
	return packet.IsAdmitted && packet.To == "ff:ff:ff:ff:ff:ff"
}

func (s *subnet) hasSender(mac string) bool {
	for _, m := range s.members {
		if m.sourceMAC() == mac && m.source.IsValid() {
			return true
		}
	}
	return false
}

// hear schedules the tests for which an arriving ARP packet gives a reason. mayBeOwn says that the node may have sent the packet
// itself, through another uplink.
//
// An ARP probe causes no test. Switches that track devices keep sending them, and a host that then takes the address announces it.
func (s *subnet) hear(now time.Time, packet probe.ARP, mayBeOwn bool) {
	for _, m := range s.members {
		switch {
		case packet.SenderMAC == m.sourceMAC() && (mayBeOwn || !m.source.IsValid()):
		case packet.SenderMAC == m.sourceMAC():
			if isAdmittedBroadcast(packet) && packet.Sender == m.source { // Such a packet also starts the test for a reflection.
				m.outsideUses.isPending = true
			}
			m.double.raise(now)
			s.wakeUp()
		case packet.SenderMAC == m.lastClaimant && mayBeOwn && m.IsAudited(): // It may be a device of the workload, so one test is enough.
		case packet.Sender == m.exclusive.Addr():
			m.lastClaimant = packet.SenderMAC
			if !mayBeOwn || !m.IsAudited() {
				m.rival = packet.SenderMAC
			}
			m.conflict.raise(now)
			s.wakeUp()
		case packet.Target == m.source && packet.Sender.IsGlobalUnicast() && !s.hasSender(packet.SenderMAC):
			s.hearPeerOf(now, m, packet)
		}
	}
}

// hearPeerOf handles a packet from a host that talks to a member.
func (s *subnet) hearPeerOf(now time.Time, m *member, packet probe.ARP) {
	if !packet.IsReply && m.asked.add(now, packet.Sender) {
		m.isolation.raise(now)
		s.noteUnansweredNeighbor(now, m)
		s.wakeUp()
	}
	if packet.Sender == m.nextHop {
		s.hasAnswered = s.hasAnswered || packet.IsReply
		return
	}
	s.addOutsideHost(packet.Sender)
}

func (s *subnet) addOutsideHost(host netip.Addr) {
	others := slices.DeleteFunc(s.outsideHosts, func(addr netip.Addr) bool { return addr == host })
	s.outsideHosts = append([]netip.Addr{host}, others[:min(len(others), maxOutsideHosts-1)]...)
}

// noteUnansweredNeighbor remembers a host that keeps sending ARP requests for a workload, as if it got no reply. In a subnet whose
// gateway is missing or never answers the node's probes, such requests are the only sign that the workload is cut off.
func (s *subnet) noteUnansweredNeighbor(now time.Time, m *member) {
	if m.asked.from == s.scope.nextHop || !m.prefix.Contains(m.asked.from) {
		return
	}
	if !s.unansweredNeighbor.isRecent(now) && s.last != nil && s.last.Reply != outcome.Passed {
		s.examineSoon(now)
	}
	s.unansweredNeighbor = m.asked
	m.askedInVain = m.asked
}

// isOutageKnownOnlyFromNeighbor reports whether the only sign of an outage is a host that has asked for a workload, but doesn't answer
// the node's probes. The host may stop asking while the outage lasts, so the end of its requests doesn't end the outage. But the host
// may also have been switched off, so it counts only for evidenceLasts after its last request.
func (s *subnet) isOutageKnownOnlyFromNeighbor() bool {
	e := s.accepted
	return e != nil && e.Caller == outcome.Failed && !e.missesGateway() && s.isCutOff() && time.Since(s.unansweredNeighbor.last) < evidenceLasts
}

// restoreUnansweredNeighbor restores the host by which a member's outage was found, after a restart of the daemon or a change of
// the member's gateway. It does nothing if neighbor is the zero Addr.
func (s *subnet) restoreUnansweredNeighbor(now time.Time, m *member, neighbor netip.Addr) {
	if !m.prefix.Contains(neighbor) {
		return
	}
	s.unansweredNeighbor = requestRun{from: neighbor, last: now}
	s.hasAnswered = s.hasAnswered || neighbor == s.scope.nextHop // A next hop that has sent requests exists.
	s.addOutsideHost(neighbor)
	m.askedInVain = s.unansweredNeighbor
}

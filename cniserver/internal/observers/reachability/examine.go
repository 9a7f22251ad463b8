// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

var errUnsound = errors.New("the attachment has a fault of its own")

// background is what an examination takes from earlier ones, and from the rest of the segment.
type background struct {
	// peer has its last MAC address, if that is known. Some leaves drop the probes that are broadcast.
	peer probe.Neighbor
	// known is what the observation has before any probe.
	known             siterules.Observation
	hasAnsweredItself bool
	// expectsDHCP says that a workload has its address from a DHCP server.
	expectsDHCP bool
	// wasCutOff says that the pods may have been replaced on other nodes meanwhile.
	wasCutOff bool
	// likelySize is the largest packet that has passed last time.
	likelySize int
	sizes      sizeHistory
	// neighbors are a few other workloads in the subnet, and outsideHosts are hosts outside of the node that have talked to any.
	neighbors    []workload
	outsideHosts []netip.Addr
	// server is the subnet's DHCP server, and unansweredNeighbor a host that keeps asking for a workload.
	// otherSubnet is a workload of another subnet on the segment. Each may be zero.
	server, unansweredNeighbor netip.Addr
	otherSubnet                workload
}

// otherHosts returns the hosts to compare with the peer. It has the DHCP server only if the peer has got worse, so that a healthy
// site with a small or silent gateway costs no further frames.
func (b background) otherHosts(isWorse bool) (hosts []netip.Addr) {
	candidates := append(slices.Clone(b.outsideHosts), b.unansweredNeighbor)
	if isWorse {
		candidates = append(candidates, b.server)
	}
	for _, host := range candidates {
		if host.IsValid() && host != b.known.Peer && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// examination is an observation, with what it takes to confirm it later with one frame.
type examination struct {
	siterules.Observation
	// sender is the key of the workload, or "" if the node has asked by itself.
	sender string
	hop    probe.Neighbor
	// responder is another host outside of the node that answers the workload. The Observation has only its IP address.
	responder probe.Neighbor
	// byPing says that the size was measured in both directions.
	byPing bool
}

// examine asks the site in a workload's name, and compares other senders and hosts if it is silent.
func (m *Monitor) examine(ctx context.Context, w workload, b background) (e examination, err error) {
	e.sender = w.Key()
	e.Observation = b.known
	if b.wasCutOff && !m.maySendFor(ctx, w, b) {
		return e, errUnsound
	}
	m.readUplink(ctx, w.Segment(), &e.Observation)
	err = m.withSender(w, func(s *sender) {
		e.MTU = s.mtu
		if e.Peer.IsValid() && w.nextHop.IsValid() {
			e.askSite(ctx, s, b)
		}
	})
	if err != nil || e.Reply == outcome.Passed || e.Reply == outcome.Untested && len(b.outsideHosts) == 0 {
		return e, err
	}
	if e.Reply == outcome.Failed && !b.wasCutOff && !m.maySendFor(ctx, w, b) {
		return e, errUnsound
	}
	if e.IsProxied {
		err = m.compareByUnicast(ctx, w, &e)
		return e, cmp.Or(err, ctx.Err())
	}
	var tests panics.Group
	if e.Reply == outcome.Failed {
		tests.Go(func() { e.Neighbor = m.askAsNeighbors(ctx, b) })
	}
	switch {
	case e.IsRouted && e.HasAnswered:
		e.Relay = m.cfg.AskRelay(ctx, w.Segment())
	case !e.IsRouted && w.source.Is4():
		err = m.compareAtUplink(ctx, w, b, &e)
	}
	tests.Wait()
	return e, cmp.Or(err, ctx.Err())
}

// maySendFor reports whether a workload's probes say something about the site, and can do no harm. An outage may take the API
// with it, so the pod has to be confirmed only once the outage is known.
func (m *Monitor) maySendFor(ctx context.Context, w workload, b background) bool {
	result := m.cfg.IsSound(ctx, w.Attachment)
	return result == outcome.Passed || result == outcome.Untested && !b.wasCutOff
}

func (e *examination) askSite(ctx context.Context, s *sender, b background) {
	hop, isAnswered := s.reachesSite(ctx, thorough)
	e.Reply = outcome.Of(isAnswered)
	if !isAnswered {
		return
	}
	if !e.IsRouted {
		e.Peer = hop.Addr
	}
	e.hop = hop
	e.Passes, e.byPing = s.measureSize(ctx, hop, b.likelySize)
	e.PassedBefore = b.sizes.before(*e)
	e.LosesPings = !e.byPing && e.Passes > 0
	if e.Passes == 0 && !e.IsRouted && !s.Poll(ctx, thorough, hop) {
		e.Reply = outcome.Failed
		e.IsProxied = true
		e.HasAnswered = b.hasAnsweredItself
		e.findResponder(ctx, s, b)
	}
	if e.Passes > 0 && e.Passes < e.MTU && !e.IsRouted {
		e.compareSizes(ctx, s, b)
	}
}

func (e *examination) setResponder(host probe.Neighbor) {
	e.responder = host
	e.Responder = host.Addr
	e.OtherHosts = outcome.Passed
}

func (e *examination) findResponder(ctx context.Context, s *sender, b background) {
	for _, addr := range b.otherHosts(e.HasAnswered) {
		if host, ok := s.findItself(ctx, quick, addr); ok {
			e.setResponder(host)
			return
		}
	}
}

// compareSizes finds out whether other hosts have the peer's limit.
func (e *examination) compareSizes(ctx context.Context, s *sender, b background) {
	for _, addr := range b.otherHosts(e.PassedBefore > e.Passes) {
		other, ok := s.Resolve(ctx, quick, addr)
		if !ok {
			continue
		}
		if s.ping(ctx, quick, other, e.MTU) {
			e.setResponder(other)
			return
		}
		if !e.IsLimitShared && e.Passes < ethernetMTU && !slices.Equal(other.MAC, e.hop.MAC) {
			e.IsLimitShared = !s.ping(ctx, quick, other, e.Passes+1) && s.ping(ctx, quick, other, e.Passes)
		}
	}
}

func (e examination) responderStillAnswers(ctx context.Context, s *sender) bool {
	if e.Passes > 0 {
		return s.ping(ctx, once, e.responder, e.MTU)
	}
	return s.Poll(ctx, once, e.responder)
}

// stillHolds repeats the decisive probes of an examination that has found no outage, and reports whether their results are the same.
func (e examination) stillHolds(ctx context.Context, s *sender, retriesPing bool) bool {
	if e.Responder.IsValid() && !e.responderStillAnswers(ctx, s) {
		return false
	}
	switch {
	case e.Reply == outcome.Untested:
		return e.Responder.IsValid() && !s.nextHop.IsValid()
	case !s.nextHop.IsValid(), e.Reply == outcome.Passed && s.mtu != e.MTU:
		return false
	case e.byPing:
		return e.hasSameLimit(func(p probe.Patience, size int) bool { return s.ping(ctx, p, e.hop, size) })
	case retriesPing && s.ping(ctx, once, e.hop, min(leastMTU, e.MTU)):
		return false
	case e.Passes > 0:
		return e.hasSameLimit(func(p probe.Patience, size int) bool { return s.ConfirmByLongARP(ctx, p, e.hop, size) })
	case e.IsProxied:
		host, ok := s.Resolve(ctx, once, e.hop.Addr)
		return ok && !s.Poll(ctx, once, host)
	case e.hop.MAC != nil && !e.IsRouted:
		return s.Poll(ctx, once, e.hop)
	}
	s.nextHop = cmp.Or(e.hop.Addr, s.nextHop)
	_, isAnswered := s.reachesSite(ctx, once)
	return outcome.Of(isAnswered) == e.Reply
}

// hasSameLimit reports whether the largest packet that has passed still does, and one of full size still doesn't.
func (e examination) hasSameLimit(passes func(p probe.Patience, size int) bool) bool {
	hasLimit := e.Passes > 0 && e.Passes < e.MTU
	return passes(once, e.Passes) && (!hasLimit || !passes(quick, e.MTU))
}

// isAnswered reports whether the site answers a small probe from a workload.
func (m *Monitor) isAnswered(ctx context.Context, w workload, p probe.Patience) outcome.Result {
	var ok bool
	if err := m.withSender(w, func(s *sender) { _, ok = s.reachesSite(ctx, p) }); err != nil {
		return outcome.Untested
	}
	return outcome.Of(ok)
}

// askAsNeighbors reports whether the site answers any of some workloads.
func (m *Monitor) askAsNeighbors(ctx context.Context, b background) outcome.Result {
	results := make([]outcome.Result, len(b.neighbors))
	var tests panics.Group
	for i, w := range b.neighbors {
		tests.Go(func() {
			if m.maySendFor(ctx, w, b) {
				results[i] = m.isAnswered(ctx, w, comparing)
			}
			m.update(w.Attachment, func(_ *subnet, asked *member) {
				asked.asNeighbor = neighborTest{time.Now(), results[i] == outcome.Passed}
			})
		})
	}
	tests.Wait()
	if slices.Contains(results, outcome.Passed) {
		return outcome.Passed
	}
	return cmp.Or(results...)
}

// readUplink adds what Open vSwitch knows about a segment's way out of the node.
func (m *Monitor) readUplink(ctx context.Context, on state.Segment, o *siterules.Observation) {
	device, overhead, err := m.cfg.Links.WayOut(ctx, on)
	if err != nil {
		return
	}
	o.Device = device.Name
	o.DeviceMTU = max(0, device.MTU-overhead)
	if on.IsRouted() {
		return
	}
	o.HasUplink = outcome.Of(device.Name != "")
	if device.Name != "" {
		o.Link = outcome.Of(!device.Down)
	}
}

// hasUplinkChanged reads the uplink again, unless the probes of an examination have full size and so would show a change.
func (m *Monitor) hasUplinkChanged(ctx context.Context, on state.Segment, e examination) bool {
	if e.Passes > 0 && e.Passes >= e.MTU {
		return false
	}
	now := e.Observation
	m.readUplink(ctx, on, &now)
	return now != e.Observation
}

// hostTest asks another host than the peer, in some workload's name.
type hostTest struct {
	from   workload
	host   probe.Neighbor
	result outcome.Result
}

func (m *Monitor) hostTestsFor(ctx context.Context, w workload, b background) (tests []*hostTest) {
	for _, addr := range b.otherHosts(b.known.HasAnswered) {
		tests = append(tests, &hostTest{from: w, host: probe.Neighbor{Addr: addr}})
	}
	if other := b.otherSubnet; b.known.HasAnswered && other.source.IsValid() && m.maySendFor(ctx, other, b) {
		tests = append(tests, &hostTest{from: other, host: probe.Neighbor{Addr: other.nextHop}})
	}
	return tests
}

func (m *Monitor) runHostTest(ctx context.Context, t *hostTest) {
	var ok bool
	if m.withSender(t.from, func(s *sender) { t.host, ok = s.findItself(ctx, comparing, t.host.Addr) }) == nil {
		t.result = outcome.Of(ok)
	}
}

// compareAtUplink repeats a workload's request while it watches the uplinks, and asks the same peer and other hosts in other ways. It
// adds nothing if the uplinks can't be watched.
func (m *Monitor) compareAtUplink(ctx context.Context, w workload, b background, e *examination) (err error) {
	var packets []probe.ARP
	var probes siterules.Comparison
	var isAnswered bool
	askPeer := func() {
		if e.Peer.IsValid() && err == nil && !isAnswered {
			err = m.withSender(w, func(s *sender) { _, isAnswered = s.reachesSite(ctx, comparing) })
		}
	}
	others := m.hostTestsFor(ctx, w, b)
	about := []netip.Addr{w.source, e.Peer}
	for _, t := range others {
		about = append(about, t.host.Addr)
	}
	unwatched := m.prober.WithCapture(ctx, w.Segment(), about, func(c *probe.Capture) {
		var tests panics.Group
		for _, t := range others {
			tests.Go(func() { m.runHostTest(ctx, t) })
		}
		if e.Peer.IsValid() {
			tests.Go(func() { probes = compareIdentities(ctx, c, b.peer) })
		}
		askPeer()
		tests.Wait()
		anyHostAnswers := slices.ContainsFunc(others, func(t *hostTest) bool { return t.result == outcome.Passed })
		if anyHostAnswers || slices.Contains([]outcome.Result{probes.OwnMAC, probes.OtherMAC, probes.Multicast}, outcome.Passed) {
			askPeer() // The outage may have ended between the workload's last request and another probe.
		}
		_ = backoff.Sleep(ctx, quick.Wait) // the capture may be behind the senders
		packets = c.Recorded()
	})
	if unwatched != nil || err != nil {
		return err
	}
	if isAnswered {
		return errRecovered
	}
	e.addHostTests(others, packets, b.unansweredNeighbor)
	e.OwnMAC = probes.OwnMAC
	e.OtherMAC = probes.OtherMAC
	e.Multicast = probes.Multicast
	e.Received = outcome.Of(hasReplyArrived(packets, w, e.Peer))
	e.Sent, e.Retagged = hasRequestLeft(packets, w)
	return nil
}

// compareByUnicast takes the place of compareAtUplink if a switch answers for the peer. It sends no broadcasts, whose replies from
// that switch could be taken for a host's, also by the examination of another subnet.
func (m *Monitor) compareByUnicast(ctx context.Context, w workload, e *examination) error {
	if !w.source.Is4() {
		return nil
	}
	var probes siterules.Comparison
	// If the uplinks can't be watched, the probes stay untested.
	_ = m.prober.WithCapture(ctx, w.Segment(), []netip.Addr{e.Peer}, func(c *probe.Capture) { probes = compareIdentities(ctx, c, e.hop) })
	if !slices.Contains([]outcome.Result{probes.OwnMAC, probes.OtherMAC, probes.Multicast}, outcome.Passed) {
		return nil
	}
	var isAnswered bool // The outage may have ended between the workload's last request and the probes.
	if err := m.withSender(w, func(s *sender) { isAnswered = s.Poll(ctx, quick, e.hop) }); err != nil {
		return err
	}
	if isAnswered {
		return errRecovered
	}
	e.OwnMAC, e.OtherMAC, e.Multicast = probes.OwnMAC, probes.OtherMAC, probes.Multicast
	return nil
}

func (e *examination) addHostTests(tests []*hostTest, packets []probe.ARP, unansweredNeighbor netip.Addr) {
	for _, t := range tests {
		switch {
		case t.result == outcome.Passed && !hasReplyArrived(packets, t.from, t.host.Addr): // OVN answers for the ports of its zone.
		case t.from.Key() != e.sender:
			e.OtherSubnet = t.result
		case t.result == outcome.Passed:
			e.setResponder(t.host)
		default:
			e.OtherHosts = cmp.Or(e.OtherHosts, t.result)
		}
		if t.host.Addr == unansweredNeighbor {
			e.Caller = t.result
		}
	}
}

var errRecovered = errors.New("the site has begun to answer during the test")

func hasReplyArrived(packets []probe.ARP, w workload, from netip.Addr) bool {
	return slices.ContainsFunc(packets, func(p probe.ARP) bool { return !p.IsOutgoing && p.IsReply && p.Sender == from && p.To == w.sourceMAC() })
}

func hasRequestLeft(packets []probe.ARP, w workload) (onVLAN outcome.Result, isRetagged bool) {
	for _, p := range packets {
		if !p.IsOutgoing || p.IsReply || p.SenderMAC != w.sourceMAC() {
			continue
		}
		if p.VLAN == w.VLAN {
			return outcome.Passed, false
		}
		isRetagged = true
	}
	return outcome.Failed, isRetagged
}

// compareIdentities finds out from which MAC addresses a peer can be asked.
func compareIdentities(ctx context.Context, c *probe.Capture, peer probe.Neighbor) (found siterules.Comparison) {
	isAnswered := func(as probe.Identity) outcome.Result {
		return outcome.Of(c.Probe(ctx, comparing, as, peer, 0) != nil)
	}
	var tests panics.Group
	if !c.IsBonded() {
		tests.Go(func() { found.OwnMAC = isAnswered(c.AsUplink) })
	}
	tests.Go(func() { found.OtherMAC = isAnswered(c.AsStranger) })
	tests.Go(func() { found.Multicast = isAnswered(c.ForMulticast) })
	tests.Wait()
	return found
}

// examineFromNode is examine for a subnet without a workload that can send. It doesn't test the node's bridges.
func (m *Monitor) examineFromNode(ctx context.Context, on state.Segment, peer netip.Addr, mtu int, b background) (examination, error) {
	untested := b.known
	untested.Peer = peer
	untested.IsRouted = on.IsRouted()
	untested.FromNode = true
	untested.MTU = mtu
	m.readUplink(ctx, on, &untested)
	if on.IsRouted() && b.wasCutOff {
		untested.Relay = m.cfg.AskRelay(ctx, on)
	}
	if on.IsRouted() || !peer.Is4() {
		return examination{Observation: untested}, ctx.Err()
	}
	e := examination{Observation: untested}
	err := m.prober.WithCapture(ctx, on, []netip.Addr{peer}, func(c *probe.Capture) {
		e.hop = probe.Neighbor{Addr: peer, MAC: c.Probe(ctx, quick, c.AsStranger, probe.Neighbor{Addr: peer}, 0)}
		if e.hop.MAC == nil {
			e.hop.MAC = c.LookUp(ctx, quick, peer)
		}
		if e.hop.MAC == nil || c.Probe(ctx, quick, c.AsStranger, e.hop, 0) == nil { // A switch may have answered the broadcast.
			e.Comparison = compareIdentities(ctx, c, e.hop)
			e.Reply = e.OtherMAC
			return
		}
		e.Reply = outcome.Passed
		if mtu > 0 && mtu <= e.DeviceMTU {
			e.Passes = largestPassing(mtu, b.likelySize, func(p probe.Patience, size int) bool { return c.Probe(ctx, p, c.AsStranger, e.hop, size) != nil })
		}
	})
	if err != nil {
		return examination{Observation: untested}, ctx.Err()
	}
	if e.Reply == outcome.Failed && e.AnswersSource && b.expectsDHCP {
		e.Relay = m.cfg.AskRelay(ctx, on)
	}
	e.PassedBefore = b.sizes.before(e)
	return e, nil
}

// answersStrangers reports whether a peer answers an ARP probe from a new MAC address.
func (m *Monitor) answersStrangers(ctx context.Context, on state.Segment, p probe.Patience, peer probe.Neighbor, size int) outcome.Result {
	var mac net.HardwareAddr
	if err := m.prober.WithCapture(ctx, on, []netip.Addr{peer.Addr}, func(c *probe.Capture) { mac = c.Probe(ctx, p, c.AsStranger, peer, size) }); err != nil {
		return outcome.Untested
	}
	return outcome.Of(mac != nil)
}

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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
)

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
	e.addHostTests(others, packets, b.caller)
	e.OwnMAC = probes.OwnMAC
	e.OtherMAC = probes.OtherMAC
	e.Multicast = probes.Multicast
	e.Received = outcome.Of(hasReplyArrived(packets, w, e.Peer))
	e.Sent, e.Retagged = hasRequestLeft(packets, w)
	return nil
}

func (e *examination) addHostTests(tests []*hostTest, packets []probe.ARP, caller netip.Addr) {
	for _, t := range tests {
		switch {
		case t.result == outcome.Passed && !hasReplyArrived(packets, t.from, t.host.Addr): // OVN answers for the ports of its zone.
		case t.from.Key() != e.sender:
			e.OtherSubnet = t.result
		case t.result == outcome.Passed:
			e.setWitness(t.host)
		default:
			e.OtherHosts = cmp.Or(e.OtherHosts, t.result)
		}
		if t.host.Addr == caller {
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

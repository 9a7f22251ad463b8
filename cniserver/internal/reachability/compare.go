// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
)

// compareAtUplink repeats a workload's request while it watches the uplinks, and asks the same peer and other hosts in other ways. It
// adds nothing if the uplinks can't be watched.
func (m *Monitor) compareAtUplink(ctx context.Context, w workload, witnesses []netip.Addr, o *assess.SiteObservation) (err error) {
	var packets []probe.ARP
	var probes assess.SiteComparison
	var isAnswered bool
	answering := make([]bool, len(witnesses))
	unwatched := m.prober.WithCapture(ctx, w.Segment(), append([]netip.Addr{w.source, o.Peer}, witnesses...), func(c *probe.Capture) {
		var tests panics.Group
		for i, addr := range witnesses {
			tests.Go(func() {
				_ = m.withSender(w, func(s *sender) { _, answering[i] = s.Resolve(ctx, comparing, addr) }) // after an error, it is no witness
			})
		}
		if o.Peer.IsValid() {
			tests.Go(func() { probes = compareIdentities(ctx, c, probe.Neighbor{Addr: o.Peer}) })
			err = m.withSender(w, func(s *sender) { _, isAnswered = s.reachesSite(ctx, comparing) })
		}
		tests.Wait()
		if err == nil && !isAnswered && slices.Contains([]outcome.Result{probes.OwnMAC, probes.OtherMAC, probes.Multicast}, outcome.Passed) {
			// The outage may have ended between the workload's last request and the node's probe.
			err = m.withSender(w, func(s *sender) { _, isAnswered = s.reachesSite(ctx, comparing) })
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
	for i, addr := range witnesses {
		// OVN answers for the ports of its zone without asking the site.
		if answering[i] && hasReplyArrived(packets, w, addr) {
			o.Witness = addr
		}
	}
	o.OwnMAC = probes.OwnMAC
	o.OtherMAC = probes.OtherMAC
	o.Multicast = probes.Multicast
	o.Received = outcome.Of(hasReplyArrived(packets, w, o.Peer))
	o.Sent, o.Retagged = hasRequestLeft(packets, w)
	return nil
}

var errRecovered = errors.New("the site has begun to answer during the test")

func hasReplyArrived(packets []probe.ARP, w workload, from netip.Addr) bool {
	return slices.ContainsFunc(packets, func(p probe.ARP) bool { return !p.IsOutgoing && p.IsReply && p.Sender == from && p.To == w.MAC })
}

func hasRequestLeft(packets []probe.ARP, w workload) (onVLAN outcome.Result, isRetagged bool) {
	for _, p := range packets {
		if !p.IsOutgoing || p.IsReply || p.SenderMAC != w.MAC {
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
func compareIdentities(ctx context.Context, c *probe.Capture, peer probe.Neighbor) (found assess.SiteComparison) {
	isAnswered := func(as probe.Identity) outcome.Result {
		return outcome.Of(c.Probe(ctx, comparing, as, peer, 0) != nil)
	}
	var tests panics.Group
	tests.Go(func() { found.OwnMAC = isAnswered(c.AsUplink) })
	tests.Go(func() { found.OtherMAC = isAnswered(c.AsStranger) })
	tests.Go(func() { found.Multicast = isAnswered(c.ForMulticast) })
	tests.Wait()
	return found
}

// examineFromNode is examine for a segment without a workload that can send. It doesn't test the node's bridges.
func (m *Monitor) examineFromNode(ctx context.Context, on state.Segment, peer netip.Addr, mtu int, b background) (examination, error) {
	untested := assess.SiteObservation{Peer: peer, IsRouted: on.IsRouted(), FromNode: true, HasAnswered: b.hasAnswered, MTU: mtu}
	m.readUplink(ctx, on, &untested)
	if on.IsRouted() || !peer.Is4() {
		return examination{SiteObservation: untested}, ctx.Err()
	}
	e := examination{SiteObservation: untested}
	err := m.prober.WithCapture(ctx, on, []netip.Addr{peer}, func(c *probe.Capture) {
		e.hop = probe.Neighbor{Addr: peer, MAC: c.Probe(ctx, quick, c.AsStranger, probe.Neighbor{Addr: peer}, 0)}
		if e.hop.MAC == nil {
			e.hop.MAC = c.LookUp(ctx, quick, peer)
		}
		if e.hop.MAC == nil || c.Probe(ctx, quick, c.AsStranger, e.hop, 0) == nil { // A switch may have answered the broadcast.
			e.SiteComparison = compareIdentities(ctx, c, e.hop)
			e.Reply = e.OtherMAC
			return
		}
		e.Reply = outcome.Passed
		if mtu > 0 && mtu <= e.DeviceMTU {
			e.Passes = largestPassing(mtu, b.likelySize, func(p probe.Patience, size int) bool { return c.Probe(ctx, p, c.AsStranger, e.hop, size) != nil })
		}
	})
	if err != nil {
		return examination{SiteObservation: untested}, ctx.Err()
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

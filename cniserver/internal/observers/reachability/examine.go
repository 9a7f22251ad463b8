// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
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
	// neighbors are a few other workloads in the subnet, and witnesses are outside hosts that have talked to any.
	neighbors []workload
	witnesses []netip.Addr
	// server is the subnet's DHCP server, and caller a host that keeps asking for a workload. otherSubnet is a workload of another
	// subnet on the segment. Each may be zero.
	server, caller netip.Addr
	otherSubnet    workload
}

// otherHosts returns the hosts to compare with the peer. It has the DHCP server only if the peer has got worse, so that a healthy
// site with a small or silent gateway costs no further frames.
func (b background) otherHosts(isWorse bool) (hosts []netip.Addr) {
	candidates := append(slices.Clone(b.witnesses), b.caller)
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
	// witness is the host of Witness.
	witness probe.Neighbor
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
	if err != nil || e.Reply == outcome.Passed || e.Reply == outcome.Untested && len(b.witnesses) == 0 {
		return e, err
	}
	if e.Reply == outcome.Failed && !b.wasCutOff && !m.maySendFor(ctx, w, b) {
		return e, errUnsound
	}
	if e.IsProxied { // A switch answers in the peer's place, and would answer the comparisons too.
		return e, ctx.Err()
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
		e.findWitness(ctx, s, b)
	}
	if e.Passes > 0 && e.Passes < e.MTU && !e.IsRouted {
		e.compareSizes(ctx, s, b)
	}
}

func (e *examination) setWitness(host probe.Neighbor) {
	e.witness = host
	e.Witness = host.Addr
	e.OtherHosts = outcome.Passed
}

func (e *examination) findWitness(ctx context.Context, s *sender, b background) {
	for _, addr := range b.otherHosts(e.HasAnswered) {
		if host, ok := s.findItself(ctx, quick, addr); ok {
			e.setWitness(host)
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
			e.setWitness(other)
			return
		}
		if !e.IsLimitShared && e.Passes < ethernetMTU && !slices.Equal(other.MAC, e.hop.MAC) {
			e.IsLimitShared = !s.ping(ctx, quick, other, e.Passes+1) && s.ping(ctx, quick, other, e.Passes)
		}
	}
}

func (e examination) witnessStillAnswers(ctx context.Context, s *sender) bool {
	if e.Passes > 0 {
		return s.ping(ctx, once, e.witness, e.MTU)
	}
	return s.Poll(ctx, once, e.witness)
}

// stillHolds repeats the decisive probes of an examination that has found no outage, and reports whether their results are the same.
func (e examination) stillHolds(ctx context.Context, s *sender, retriesPing bool) bool {
	if e.Witness.IsValid() && !e.witnessStillAnswers(ctx, s) {
		return false
	}
	switch {
	case e.Reply == outcome.Untested:
		return e.Witness.IsValid() && !s.nextHop.IsValid()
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

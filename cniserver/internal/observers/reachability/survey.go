// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A surveyor asks the questions by which the source and the target of a migration are compared. Both nodes ask in the same
// way, and neither needs a workload on the segment.
type surveyor struct {
	*Monitor
	on state.Segment
	// sender is nil on a layer2 network, and if the node's port could not be opened.
	sender *probe.NodeSender
	// found has the MAC addresses of the hosts that have replied.
	found   map[netip.Addr]net.HardwareAddr
	results sitesurvey.Results
	// err is the first reason why a probe could not be sent.
	err error
}

// survey calls ask with a surveyor, and returns the results.
func (m *Monitor) survey(ctx context.Context, on state.Segment, ask func(*surveyor)) sitesurvey.Results {
	s := &surveyor{Monitor: m, on: on, found: map[netip.Addr]net.HardwareAddr{}}
	if !on.IsRouted() {
		own := podnet.DeriveMAC(m.cfg.ClusterID, m.cfg.Node, on.Key(), "migrations") // The retries of an ADD must not fill a switch's table.
		err := m.prober.WithNodeSender(ctx, on, own, func(sender *probe.NodeSender) {
			s.sender = sender
			ask(s)
		})
		if err != nil {
			m.cfg.Log.Warn("can't use the node's own port to test the physical network for a migration", "on", on.String(), "err", err)
		}
	}
	if s.sender == nil {
		ask(s)
	}
	if err := cmp.Or(ctx.Err(), s.err); err != nil {
		m.cfg.Log.Warn("can't finish the test of the physical network for a migration; what is untested refuses nothing", "on", on.String(), "err", err)
	}
	return s.results
}

// ask asks one question, and records the result unless it is untested. likelyMAC may be nil.
func (s *surveyor) ask(ctx context.Context, p probe.Patience, q sitesurvey.Question, likelyMAC net.HardwareAddr) outcome.Result {
	var result outcome.Result
	switch q.Kind {
	case sitesurvey.Uplink:
		result = s.askUplink(ctx, q.Size)
	case sitesurvey.Neighbor:
		result = s.askNeighbor(ctx, p, q, likelyMAC)
	case sitesurvey.Echo:
		result = s.askByEcho(ctx, p, q)
	case sitesurvey.DHCP:
		result = s.askRelay(ctx, p)
	}
	if result == outcome.Untested || ctx.Err() != nil {
		return outcome.Untested
	}
	s.results = append(s.results, sitesurvey.Result{Question: q, Passed: result == outcome.Passed, MAC: s.found[q.Host].String()})
	return result
}

func (s *surveyor) askUplink(ctx context.Context, size int) outcome.Result {
	var o siterules.Observation
	s.readUplink(ctx, s.on, &o)
	switch {
	case size == 0:
		return o.Link
	case o.DeviceMTU == 0:
		return outcome.Untested
	}
	return outcome.Of(o.DeviceMTU >= size)
}

func (s *surveyor) askNeighbor(ctx context.Context, p probe.Patience, q sitesurvey.Question, likelyMAC net.HardwareAddr) outcome.Result {
	if s.sender == nil {
		return outcome.Untested
	}
	if q.Size == 0 {
		mac, err := s.sender.Find(ctx, p, probe.Neighbor{Addr: q.Host, MAC: likelyMAC})
		s.found[q.Host] = mac
		return s.resultUnlessError(mac != nil, err)
	}
	if s.found[q.Host] == nil {
		return outcome.Untested
	}
	host := probe.Neighbor{Addr: q.Host, MAC: s.found[q.Host]}
	return s.resultOfLarge(q.Size, func(size int) (bool, error) { return s.sender.Passes(ctx, p, host, size) })
}

// askByEcho pings through the workload that stands for the segment, if that has the same peer and may send such packets.
func (s *surveyor) askByEcho(ctx context.Context, p probe.Patience, q sitesurvey.Question) outcome.Result {
	e, w := s.lastPings(s.on, netip.PrefixFrom(q.Host, q.Host.BitLen()))
	if e.Peer != q.Host || e.MTU < q.Size {
		return outcome.Untested
	}
	return s.resultOfLarge(q.Size, func(size int) (passes bool, err error) {
		err = s.withSender(w, func(from *sender) { passes = from.ping(ctx, p, e.hop, size) })
		return passes, err
	})
}

// askRelay searches for the DHCP server for at least as long as other questions are repeated.
func (s *surveyor) askRelay(ctx context.Context, p probe.Patience) outcome.Result {
	if !s.on.IsRouted() {
		return outcome.Untested
	}
	end := time.Now().Add(time.Duration(p.Tries) * p.Wait)
	result := s.cfg.AskRelay(ctx, s.on)
	for result == outcome.Failed && time.Now().Before(end) {
		if backoff.Sleep(ctx, p.Wait) != nil {
			return outcome.Untested
		}
		result = s.cfg.AskRelay(ctx, s.on)
	}
	return result
}

// resultOfLarge tests a size. Its loss counts only if a small packet passes right afterwards.
func (s *surveyor) resultOfLarge(size int, passes func(size int) (bool, error)) outcome.Result {
	if result := s.resultUnlessError(passes(size)); result != outcome.Failed {
		return result
	}
	if s.resultUnlessError(passes(probe.SmallPacket)) != outcome.Passed {
		return outcome.Untested
	}
	return outcome.Failed
}

func (s *surveyor) resultUnlessError(passed bool, err error) outcome.Result {
	if err != nil {
		s.err = cmp.Or(s.err, err)
		return outcome.Untested
	}
	return outcome.Of(passed)
}

// lastPings returns the accepted examination of a subnet with its sender, if that was by ping. Otherwise both are zero.
func (m *Monitor) lastPings(on state.Segment, prefix netip.Prefix) (examination, workload) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.subnetIn(on, prefix)
	if s == nil || s.accepted == nil || !s.accepted.byPing {
		return examination{}, workload{}
	}
	sender := s.members[s.accepted.sender]
	if sender == nil || !sender.canSend() {
		return examination{}, workload{}
	}
	return *s.accepted, sender.workload
}

// questionsAbout returns the questions about the uplink and some hosts, for small packets and then for each of the sizes.
func questionsAbout(on state.Segment, hosts []netip.Addr, sizes ...int) (questions []sitesurvey.Question) {
	if on.IsRouted() {
		hosts = nil // OVN itself answers for the gateway.
		questions = append(questions, sitesurvey.Question{Kind: sitesurvey.DHCP})
	}
	for _, size := range slices.Compact(append([]int{0}, sizes...)) {
		questions = append(questions, sitesurvey.Question{Kind: sitesurvey.Uplink, Size: size})
		for _, host := range hosts {
			questions = append(questions, sitesurvey.Question{Kind: sitesurvey.Neighbor, Host: host, Size: size})
		}
	}
	return questions
}

// hostsOf returns a guest's first address, and the other hosts that its entry names, the gateway first.
func hostsOf(e podnet.Entry) (own netip.Prefix, hosts []netip.Addr) {
	global := portaddr.OfNIC(e, true).Own().Where(func(a portaddr.Address) bool { return a.Addr().IsGlobalUnicast() })
	if len(global) == 0 {
		return own, nil
	}
	own = global[0].Prefix
	adopted, _ := state.AdoptedIPv4(e.Adoption)
	hosts = append(slices.Clone(e.Gateways), adopted.Gateway, e.DHCP.Server)
	return own, onLink(own, hosts)
}

// onLink returns those hosts that are neighbors of an address, without repetitions.
func onLink(own netip.Prefix, hosts []netip.Addr) (neighbors []netip.Addr) {
	for _, host := range hosts {
		isNeighbor := own.Contains(host) || own.Addr().Is6() && host.Is6() && host.IsLinkLocalUnicast()
		if isNeighbor && host != own.Addr() && !slices.Contains(neighbors, host) {
			neighbors = append(neighbors, host)
		}
	}
	return neighbors
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitesurvey"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// pollInterval is the time between two polls of a segment, while the node polls at most segmentsPerInterval.
	pollInterval        = 31 * time.Second
	segmentsPerInterval = 60
	// A node passes a challenge only if its peer leaves at most one of steadyProbes unanswered. A busy host that answers only some
	// of all nodes' probes would otherwise seem to answer one node and not another.
	steadyProbes = 8
)

var (
	forPolls = probe.Patience{Tries: 1, Wait: 600 * time.Millisecond}
	forTests = probe.Patience{Tries: 4, Wait: 600 * time.Millisecond}
	// forOffers allows for the three seconds that some servers take to find out whether an address is free.
	forOffers = probe.Patience{Tries: 3, Wait: 1500 * time.Millisecond}
)

// site asks the questions of all testers, in two ways. A test goes through a temporary port on the physical bridge, and so takes
// the way of a workload's frames. Each new port makes work for Open vSwitch, so the routine question is a poll on the uplink,
// which only says whether a test is worthwhile.
type site struct {
	cfg Config
	// These limit the questions under way. A search is a test without a known host. Any tenant can cause many searches, so they
	// don't queue with the other tests.
	polls, tests, searches *semaphore.Weighted
	// listeners limits the sockets that get all ARP of an uplink.
	listeners *semaphore.Weighted
	// polled is the number of segments with a known host.
	polled atomic.Int64
}

func newSite(cfg Config) *site {
	return &site{
		cfg: cfg, polls: semaphore.NewWeighted(2), tests: semaphore.NewWeighted(4), searches: semaphore.NewWeighted(2),
		listeners: semaphore.NewWeighted(4),
	}
}

// adjustPace keeps the polls of many segments from taking the frames that the measurements of running workloads need.
func (s *site) adjustPace(reports noderesource.Reports) {
	var polled int64
	for _, r := range reports {
		if len(hostsOf(r.Peer, r.Missed)) > 0 {
			polled++
		}
	}
	s.polled.Store(polled)
}

func (s *site) interval() time.Duration {
	return max(pollInterval, pollInterval*time.Duration(s.polled.Load())/segmentsPerInterval)
}

// poll reports whether any of the hosts answers on the uplink. It can't test IPv6 hosts, or an uplink with DPDK.
func (s *site) poll(ctx context.Context, on state.Segment, hosts []probe.Neighbor) outcome.Result {
	var addrs []netip.Addr
	for _, host := range hosts {
		addrs = append(addrs, host.Addr)
	}
	if len(addrs) == 0 || slices.ContainsFunc(addrs, netip.Addr.Is6) || s.polls.Acquire(ctx, 1) != nil {
		return outcome.Untested
	}
	defer s.polls.Release(1)
	var isAnswered bool
	err := s.cfg.Prober.WithCapture(ctx, on, addrs, func(c *probe.Capture) {
		isAnswered = slices.ContainsFunc(hosts, func(host probe.Neighbor) bool {
			// A gateway may have another MAC address by now, or in this rack, so the second try is a broadcast.
			return c.Probe(ctx, forPolls, c.AsStranger, host, 0) != nil || answersAtOtherMAC(ctx, c, host.Addr)
		})
	})
	if err != nil {
		return outcome.Untested
	}
	return outcome.Of(isAnswered)
}

// answersAtOtherMAC confirms the reply to a broadcast, which a switch may have sent in the host's place.
func answersAtOtherMAC(ctx context.Context, c *probe.Capture, addr netip.Addr) bool {
	mac := c.Probe(ctx, forPolls, c.AsStranger, probe.Neighbor{Addr: addr}, 0)
	return mac != nil && c.Probe(ctx, forPolls, c.AsStranger, probe.Neighbor{Addr: addr, MAC: mac}, 0) != nil
}

// answer is the result of a test.
type answer struct {
	result outcome.Result
	// isProof says that peer has answered the node's port from outside, so that another node can ask the same.
	isProof bool
	peer    noderesource.Peer
	// neighbor is set if nobody else has answered.
	neighbor noderesource.Peer
}

// test asks the hosts, then looks for others, and at last asks the neighbor, until one answers.
func (s *site) test(ctx context.Context, on state.Segment, hosts []probe.Neighbor, neighbor noderesource.Peer, isChallenged bool) answer {
	turns := s.tests
	if len(hosts) == 0 {
		turns = s.searches
	}
	if turns.Acquire(ctx, 1) != nil {
		return answer{result: outcome.Untested}
	}
	defer turns.Release(1)
	q := inquiry{on: on, workloads: s.cfg.Workloads, best: answer{result: outcome.Failed}}
	own := podnet.DeriveMAC(s.cfg.ClusterID, s.cfg.Node, on.Key(), "resources")
	client := podnet.DeriveMAC(s.cfg.ClusterID, "", on.Key(), "resources")
	err := s.cfg.Prober.WithNodeSender(ctx, on, own, func(sender *probe.NodeSender) {
		q.run(ctx, sender, hosts, client)
		if q.err == nil && q.best.result == outcome.Failed {
			s.askNeighbor(ctx, &q, sender, neighbor)
		}
		if q.err == nil && isChallenged && q.best.isProof {
			q.best.isProof, q.err = isSteady(func() (bool, error) { return q.askAgain(ctx, sender, client) })
		}
	})
	if err := cmp.Or(err, q.err); err != nil {
		if ctx.Err() == nil {
			s.cfg.Log.Warn("can't test whether the physical network answers the node; its network resource stays as it is", "on", on.String(), "err", err)
		}
		return answer{result: outcome.Untested}
	}
	return q.best
}

// isSteady reports whether a question is answered nearly every time.
func isSteady(ask func() (bool, error)) (bool, error) {
	hasMissed := false
	for range steadyProbes {
		isAnswered, err := ask()
		if err != nil || !isAnswered && hasMissed {
			return false, err
		}
		hasMissed = hasMissed || !isAnswered
	}
	return true, nil
}

// inquiry is a test that is under way.
type inquiry struct {
	on        state.Segment
	workloads Workloads
	best      answer
	// host is who has given the best answer.
	host probe.Neighbor
	err  error
}

func (q *inquiry) run(ctx context.Context, sender *probe.NodeSender, hosts []probe.Neighbor, client net.HardwareAddr) {
	endsInquiry := func(host probe.Neighbor) bool {
		host.MAC, q.err = sender.Find(ctx, forTests, host)
		return q.err != nil || q.record(host, peerOf(host))
	}
	if slices.ContainsFunc(hosts, endsInquiry) {
		return
	}
	var offer *probe.Offer
	offer, q.err = sender.Discover(ctx, forOffers, client)
	if q.err != nil {
		return
	}
	if offer == nil {
		var router probe.Neighbor
		router, q.err = sender.FindRouter(ctx, forTests)
		q.record(router, peerOf(router))
		return
	}
	q.record(offer.From, noderesource.Peer{})
	for _, addr := range slices.Compact(offer.Hosts) {
		// Some fabrics swallow broadcast probes. The offer's sender is usually the gateway or the server.
		if endsInquiry(probe.Neighbor{Addr: addr, MAC: offer.From.MAC}) {
			return
		}
	}
}

// askAgain sends one more frame to whoever has given the best answer.
func (q *inquiry) askAgain(ctx context.Context, sender *probe.NodeSender, client net.HardwareAddr) (isAnswered bool, err error) {
	if q.best.peer.Addr.IsValid() {
		return sender.Passes(ctx, forPolls, q.host, 0)
	}
	offer, err := sender.Discover(ctx, probe.Patience{Tries: 1, Wait: forOffers.Wait}, client)
	return offer != nil, err
}

// record notes a reply, if there was one, and reports whether it came from outside of the node.
func (q *inquiry) record(from probe.Neighbor, peer noderesource.Peer) bool {
	if from.MAC == nil {
		return false
	}
	q.best.result = outcome.Passed
	if q.workloads.IsOwnWorkload(q.on, from) {
		return false
	}
	q.best.isProof = true
	q.best.peer = peer
	q.host = from
	return true
}

func peerOf(host probe.Neighbor) noderesource.Peer {
	return noderesource.Peer{Addr: host.Addr, MAC: host.MAC.String()}
}

// hostsOf returns the peers that can be asked, each once. Another node may have written anything.
func hostsOf(peers ...noderesource.Peer) (hosts []probe.Neighbor) {
	for i, peer := range peers {
		addr := peer.Addr.WithZone("").Unmap()
		if (addr.IsGlobalUnicast() || addr.IsLinkLocalUnicast()) && !slices.Contains(peers[:i], peer) {
			hosts = append(hosts, probe.Neighbor{Addr: addr, MAC: sitesurvey.Result{MAC: peer.MAC}.HardwareAddr()})
		}
	}
	return hosts
}

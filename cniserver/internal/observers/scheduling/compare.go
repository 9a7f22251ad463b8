// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

const (
	// comparisons is how often a reference node must be answered between two silent tests of the node.
	// Once may be a brief return of the site.
	comparisons = 2
	// challengeTimeout is how long a reference node has for its test. Both nodes may also have to pause before they write.
	challengeTimeout = 16 * time.Second
	// silenceInterval is the pause between two polls of a node that waits for a reference node.
	silenceInterval = 4 * time.Second
	// referenceInterval is how often a node that is cut off reads its reference node's Node.
	referenceInterval = time.Minute
	// longestSearchPause limits the growing pause between two searches for a reference node.
	longestSearchPause = 5 * time.Minute
	// retryAfter is how long the node waits before it asks another node for a test again, after that node has left a challenge
	// unanswered. The wait ends sooner if that node publishes a new proof.
	retryAfter = 10 * time.Minute
)

var (
	errNoTurn   = errors.New("the node has searched for too many witnesses")
	errAnswered = errors.New("the site answers again")
)

// referenceSearch is what a tester remembers about other nodes during one silence.
type referenceSearch struct {
	next time.Time
	// unanswered has the times of the challenges that were in vain.
	unanswered map[noderesource.Challenge]time.Time
}

func (s *referenceSearch) isWorthAsking(w referenceNode) bool {
	return time.Since(s.unanswered[w.challenge()]) >= retryAfter
}

// compare keeps, replaces or gives up the reference node of a silent node. Nothing changes while the API fails.
func (t *tester) compare(ctx context.Context) {
	err := t.updateReferenceNode(ctx)
	if err != nil && !errors.Is(err, errNoTurn) && !errors.Is(err, errAnswered) && ctx.Err() == nil {
		t.cfg.Log.Warn("can't compare the node with others; its network resource stays as it is", "resource", t.name, "err", err)
	}
}

func (t *tester) updateReferenceNode(ctx context.Context) error {
	old := t.current()
	isCutOff := old.Withheld == noderesource.CutOff
	if isCutOff {
		// The reference node need not be answered any more. An outage of the gateway doesn't repair this node.
		isUsable, err := t.referenceNodes.isUsable(ctx, old.AnsweredNode, t.name)
		if err != nil || isUsable {
			return err
		}
	}
	if t.last == outcome.Failed && (isCutOff || !time.Now().Before(t.search.next)) {
		isDecided, err := t.findDifference(ctx)
		if err != nil || isDecided {
			return err
		}
	}
	if isCutOff {
		t.update(func(r *noderesource.Report) { *r = noderesource.Report{Peer: r.Peer} })
	}
	return nil
}

// findDifference reports false if no other node can show that it is answered now.
func (t *tester) findDifference(ctx context.Context) (isDecided bool, err error) {
	if err := t.awaitTurn(ctx); err != nil {
		return false, err
	}
	candidates, err := t.referenceNodes.find(ctx, t.name, t.search.isWorthAsking)
	if err != nil {
		return false, err
	}
	t.search.next = time.Now().Add(min(time.Since(t.since)/2, longestSearchPause))
	defer t.update(func(r *noderesource.Report) { r.Challenge = noderesource.Challenge{} })
	for _, candidate := range candidates {
		isDecided, err := t.compareWith(ctx, candidate)
		if err != nil || isDecided {
			return isDecided, err
		}
	}
	return false, nil
}

// compareWith has the reference node and the node test the segment in turns. It reports false if the reference node fails a test.
func (t *tester) compareWith(ctx context.Context, w referenceNode) (isDecided bool, err error) {
	turns := comparisons
	if t.pace.pause(ctx) > silenceInterval {
		turns++ // In a large cluster, the first proof may have waited for its write since before the challenge.
	}
	for range turns {
		next, hasPassed, err := t.challenge(ctx, w)
		if err != nil {
			return false, fmt.Errorf("wait for the test of node %s: %w", w.node, err)
		}
		if !hasPassed {
			return false, nil
		}
		w = next
		if t.test(ctx, w.Peer) != outcome.Failed {
			return true, nil
		}
	}
	t.pace.onPassedChallenge()
	t.onCutOff(w)
	return true, nil
}

// awaitTurn gives up soon, so that a repair is still noticed in time.
func (t *tester) awaitTurn(ctx context.Context) error {
	for start := time.Now(); !t.pace.maySearch(ctx); {
		if time.Since(start) >= settleInterval {
			return errNoTurn
		}
		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return nil
}

// challenge has another node test the segment, and returns its new report.
func (t *tester) challenge(ctx context.Context, old referenceNode) (w referenceNode, hasPassed bool, err error) {
	t.update(func(r *noderesource.Report) { r.Challenge = old.challenge() })
	pause := t.pace.pause(ctx)
	for start := time.Now(); time.Since(start) < challengeTimeout+2*pause; {
		if err := t.pauseAndPoll(ctx, pause, old.Peer); err != nil {
			return w, false, err
		}
		w, err = t.referenceNodes.read(ctx, old.node, t.name, pause)
		if err != nil || w.Proof != old.Proof {
			return w, w.Proof != 0, err
		}
	}
	if t.search.unanswered == nil {
		t.search.unanswered = map[noderesource.Challenge]time.Time{}
	}
	t.search.unanswered[old.challenge()] = time.Now()
	return w, false, nil
}

// pauseAndPoll waits for the pause to end, and polls the segment meanwhile. Otherwise a site that returns briefly would seem to
// answer only the reference node.
func (t *tester) pauseAndPoll(ctx context.Context, pause time.Duration, referencePeer noderesource.Peer) error {
	waiting, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	for backoff.Sleep(waiting, silenceInterval) == nil {
		if t.site.poll(waiting, t.on, hostsOf(referencePeer)) == outcome.Passed && t.test(ctx, referencePeer) == outcome.Passed {
			return errAnswered
		}
	}
	return ctx.Err()
}

// A reference node's peer may be the gateway of another rack, where the same VLAN has another subnet. A node that has no peer of its own
// can't tell that from a fault, so it listens for the ARP of any other host, its neighbor. A frame that arrives shows only one
// direction, so the neighbor has to answer too. That ends the withholding, but is no proof for other nodes.

// sharedSubnetMemory is how long a request for the reference node's peer shows that this is also the gateway of the node's rack.
const sharedSubnetMemory = 30 * time.Minute

// needsNeighbor reports whether the node should look for one.
func (t *tester) needsNeighbor() bool {
	mayBeWithheld := t.current().Withheld == noderesource.CutOff || t.neighbor.Addr.IsValid()
	return mayBeWithheld && t.last == outcome.Failed && !t.peer.Addr.IsValid()
}

// findNeighbor listens until ctx ends.
func (t *tester) findNeighbor(ctx context.Context) {
	heard, isAskedFor := t.site.overhear(ctx, t.on, t.current().Missed.Addr)
	if isAskedFor {
		t.sharedSubnetSeen = time.Now()
	}
	switch {
	case time.Since(t.sharedSubnetSeen) < sharedSubnetMemory: // The whole rack may be cut off.
		t.neighbor = noderesource.Peer{}
	case heard.MAC != nil && !t.cfg.Workloads.IsOwnWorkload(t.on, heard):
		t.neighbor = peerOf(heard)
	}
}

// overhear returns the last host that has sent ARP when ctx ends, and whether any has asked for an address.
func (s *site) overhear(ctx context.Context, on state.Segment, addr netip.Addr) (last probe.Neighbor, isAskedFor bool) {
	if s.listeners.Acquire(ctx, 1) != nil {
		return last, false
	}
	defer s.listeners.Release(1)
	// Without an uplink to listen on, the node stays as it is.
	_ = s.cfg.Prober.Overhear(ctx, on, func(packet probe.ARP) {
		if !packet.Sender.IsGlobalUnicast() { // Other nodes' probes have no sender.
			return
		}
		isAskedFor = isAskedFor || packet.Target == addr
		if mac, err := net.ParseMAC(packet.SenderMAC); err == nil {
			last = probe.Neighbor{Addr: packet.Sender, MAC: mac}
		}
	})
	return last, isAskedFor
}

// askNeighbor asks on the uplink too, because through the bridge even the node's own address would answer.
func (s *site) askNeighbor(ctx context.Context, q *inquiry, sender *probe.NodeSender, neighbor noderesource.Peer) {
	hosts := hostsOf(neighbor)
	if s.poll(ctx, q.on, hosts) != outcome.Passed {
		return
	}
	var mac net.HardwareAddr
	mac, q.err = sender.Find(ctx, forTests, hosts[0])
	if mac != nil {
		q.best = answer{result: outcome.Passed, neighbor: neighbor}
	}
}

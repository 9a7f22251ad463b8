// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

const (
	// settleTime is how long a fault or a repair must last to count. Tests are settleInterval apart meanwhile.
	settleTime     = 30 * time.Second
	settleInterval = 8 * time.Second
	// A repair must last twice as long after each relapse, up to longestProbation. A fault is no relapse after relapseTime.
	longestProbation = 8 * time.Minute
	relapseTime      = 30 * time.Minute
	// testInterval is the longest time between two tests of a segment without workloads.
	testInterval = 10 * time.Minute
	// firstTestTimeout is how long a new resource is withheld without any evidence.
	firstTestTimeout = 55 * time.Second
)

// tester finds out whether the node is cut off from one segment.
type tester struct {
	*Offerer
	on   state.Segment
	name corev1.ResourceName
	wake signal

	// last is the latest result, since is when the tests began to have it, and tested is the time of the latest test.
	last          outcome.Result
	since, tested time.Time
	// isRecovering says that a test has failed, and that the tests have not passed for settleTime since.
	isRecovering bool
	// peer is who has last answered. The report may have an earlier MAC address.
	peer noderesource.Peer
	// neighbor is the host to ask if nobody else answers, and sharedSubnetSeen is when one has last asked for a reference node's peer.
	neighbor         noderesource.Peer
	sharedSubnetSeen time.Time
	// ofWorkloads is what the workloads' measurements said in the previous round.
	ofWorkloads outcome.Result
	// recovered is when the node last stopped being cut off.
	recovered time.Time
	relapses  int
	search    referenceSearch

	mu     sync.Mutex
	report noderesource.Report
	// challenged is the last proof that another node has challenged.
	challenged uint32
}

func newTester(o *Offerer, on state.Segment, initial noderesource.Report) *tester {
	return &tester{Offerer: o, on: on, name: noderesource.NameOf(on), wake: make(signal, 1), peer: initial.Peer, neighbor: initial.Neighbor, report: initial}
}

func (t *tester) current() noderesource.Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.report
}

func (t *tester) update(change func(*noderesource.Report)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.report)
	t.changed.send()
}

// onChallenge asks for a test. All nodes that challenge the same proof share it.
func (t *tester) onChallenge(proof uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if proof == t.report.Proof && proof != t.challenged {
		t.challenged = proof
		t.wake.send()
	}
}

func (t *tester) isChallenged() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.challenged != 0 && t.challenged == t.report.Proof
}

func (t *tester) run(ctx context.Context) {
	defer time.AfterFunc(firstTestTimeout, t.endTesting).Stop()
	ctx = framebudget.Monitoring(framebudget.For(ctx, t.on.Label(), ""))
	for ctx.Err() == nil {
		pause := testInterval
		// The catcher logs a panic, and a later round tries again.
		_ = panics.FromContext(ctx).Do("test the segment", string(t.name), func() { pause = t.round(ctx) })
		t.rest(ctx, pause+rand.N(time.Second))
	}
}

// rest waits for the next round, and may look for a neighbor meanwhile.
func (t *tester) rest(ctx context.Context, pause time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, pause)
	var listening sync.WaitGroup
	if t.needsNeighbor() {
		listening.Go(func() {
			_ = panics.FromContext(ctx).Do("listen on the segment", string(t.name), func() { t.findNeighbor(ctx) })
		})
	}
	select {
	case <-ctx.Done():
	case <-t.wake:
	}
	cancel()
	listening.Wait()
}

func (t *tester) endTesting() {
	t.update(func(r *noderesource.Report) {
		if r.Withheld == noderesource.Testing {
			r.Withheld = ""
		}
	})
}

// round returns the time until the next one.
func (t *tester) round(ctx context.Context) time.Duration {
	pause := t.site.interval()
	if t.needsTest(ctx) {
		t.test(ctx, t.current().Missed)
		pause *= 2
	}
	if t.needsReferenceNode() {
		t.compare(ctx)
	}
	if t.isUndecided() {
		return settleInterval
	}
	return pause
}

// hasLasted reports whether the tests have had their present result for some time.
func (t *tester) hasLasted(d time.Duration) bool { return t.tested.Sub(t.since) >= d }

// isUndecided reports whether the latest result is too new to count.
func (t *tester) isUndecided() bool {
	isCutOff := t.current().Withheld == noderesource.CutOff
	isChange := t.last == outcome.Failed && !isCutOff || t.last == outcome.Passed && (isCutOff || t.isRecovering)
	return isChange && !t.hasLasted(settleTime)
}

func (t *tester) needsReferenceNode() bool {
	if t.current().Withheld != "" {
		return true
	}
	return t.last == outcome.Failed && t.hasLasted(settleTime)
}

// needsTest may poll the segment to find out.
func (t *tester) needsTest(ctx context.Context) bool {
	r := t.current()
	isCutOff := r.Withheld == noderesource.CutOff
	before := t.ofWorkloads
	t.ofWorkloads, _ = t.cfg.Workloads.Summary(t.on)
	switch {
	case t.last == outcome.Untested, t.isChallenged(), t.isUndecided(), isCutOff && t.last == outcome.Passed:
		return true
	case t.ofWorkloads == outcome.Passed && t.last == outcome.Passed:
		return r.Proof == 0 && t.isTestDue() // The workloads' measurements take the place of polls.
	case t.ofWorkloads != before, t.isTestDue():
		return true
	}
	hosts := hostsOf(t.peer, r.Missed)
	if t.needsNeighbor() {
		hosts = hostsOf(r.Missed, t.neighbor)
	}
	polled := t.site.poll(ctx, t.on, hosts)
	if polled == outcome.Untested {
		// Tests stand in for polls, unless they would only load a DHCP server.
		return isCutOff || len(hosts) > 0 && t.last == outcome.Passed
	}
	return polled != t.last
}

// isTestDue has a silent segment tested more often at first.
func (t *tester) isTestDue() bool {
	interval := testInterval
	if t.last == outcome.Failed {
		interval = min(interval, t.tested.Sub(t.since))
	}
	return time.Since(t.tested) >= interval
}

// test asks the known hosts and a reference node's peer, and updates the report with all that needs no comparison.
func (t *tester) test(ctx context.Context, referencePeer noderesource.Peer) outcome.Result {
	isChallenged := t.isChallenged() // A proof must not be older than its challenge.
	_, hop := t.cfg.Workloads.Summary(t.on)
	a := t.site.test(ctx, t.on, hostsOf(t.peer, referencePeer, peerOf(hop)), t.neighbor, isChallenged)
	if ofWorkloads, _ := t.cfg.Workloads.Summary(t.on); ofWorkloads == outcome.Passed {
		a.result = outcome.Passed // The switch may drop only probes.
	}
	t.tested = time.Now()
	if a.result != t.last {
		t.last = a.result
		t.since = t.tested
		t.search = referenceSearch{}
	}
	if a.result == outcome.Failed || t.hasLasted(settleTime) {
		t.isRecovering = a.result == outcome.Failed
	}
	switch {
	case a.result == outcome.Passed:
		t.onAnswer(a, isChallenged)
	case isChallenged || t.hasLasted(settleTime):
		t.update(func(r *noderesource.Report) { r.Proof = 0 })
	}
	return a.result
}

func (t *tester) onAnswer(a answer, isChallenged bool) {
	t.peer = a.peer
	t.neighbor = a.neighbor
	old := t.current()
	if old.Withheld == noderesource.CutOff {
		if !t.hasLasted(backoff.Delay(settleTime, longestProbation, t.relapses)) {
			return
		}
		t.recovered = time.Now()
	}
	proof := old.Proof
	switch {
	case !a.isProof, t.isRecovering && (proof == 0 || isChallenged): // A site that comes and goes proves nothing against others.
		proof = 0
	case proof == 0 || isChallenged:
		proof = 1 + rand.N[uint32](math.MaxInt32)
	}
	if proof == old.Proof && a.peer.Addr == old.Peer.Addr {
		a.peer = old.Peer // Some gateways answer from several MAC addresses in turn, which must cause no writes.
	}
	t.update(func(r *noderesource.Report) {
		*r = noderesource.Report{Peer: a.peer, Proof: proof, Neighbor: a.neighbor}
	})
}

func (t *tester) onCutOff(by referenceNode) {
	switch {
	case t.current().Withheld == noderesource.CutOff:
	case time.Since(t.recovered) < relapseTime:
		t.relapses++
	default:
		t.relapses = 0
	}
	t.update(func(r *noderesource.Report) {
		*r = noderesource.Report{Withheld: noderesource.CutOff, AnsweredNode: by.node, Missed: by.Peer, Peer: r.Peer}
	})
}

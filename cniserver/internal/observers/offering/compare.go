// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package offering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

const (
	// comparisons is how often a witness must be answered between two silent tests of the node. Once may be a brief return of the site.
	comparisons = 2
	// challengeTimeout is how long a witness has for its test. Both nodes may also have to pause before they write.
	challengeTimeout = 16 * time.Second
	// silenceInterval is the pause between two polls of a node that waits for a witness.
	silenceInterval = 4 * time.Second
	// witnessInterval is how often a node that is cut off reads its witness's Node.
	witnessInterval = time.Minute
	// longestSearchPause limits the growing pause between two searches for a witness.
	longestSearchPause = 5 * time.Minute
	// retryAfter is how long a proof that was not replaced isn't challenged again.
	retryAfter = 10 * time.Minute
)

var (
	errNoTurn   = errors.New("the node has searched for too many witnesses")
	errAnswered = errors.New("the site answers again")
)

// witnessSearch is what a tester remembers about other nodes during one silence.
type witnessSearch struct {
	next time.Time
	// unanswered has the times of the challenges that were in vain.
	unanswered map[noderesource.Challenge]time.Time
}

func (s *witnessSearch) isWorthAsking(w witness) bool {
	return time.Since(s.unanswered[w.challenge()]) >= retryAfter
}

// compare keeps, replaces or gives up the witness of a silent node. Nothing changes while the API fails.
func (t *tester) compare(ctx context.Context) {
	err := t.updateWitness(ctx)
	if err != nil && !errors.Is(err, errNoTurn) && !errors.Is(err, errAnswered) && ctx.Err() == nil {
		t.cfg.Log.Warn("can't compare the node with others; its network resource stays as it is", "resource", t.name, "err", err)
	}
}

func (t *tester) updateWitness(ctx context.Context) error {
	old := t.current()
	isCutOff := old.Withheld == noderesource.CutOff
	if isCutOff {
		// The witness need not be answered any more. An outage of the gateway doesn't repair this node.
		isUsable, err := t.witnesses.isUsable(ctx, old.Witness, t.name)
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
	candidates, err := t.witnesses.find(ctx, t.name, t.search.isWorthAsking)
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

// compareWith has the witness and the node test the segment in turns. It reports false if the witness fails a test.
func (t *tester) compareWith(ctx context.Context, w witness) (isDecided bool, err error) {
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
func (t *tester) challenge(ctx context.Context, old witness) (w witness, hasPassed bool, err error) {
	t.update(func(r *noderesource.Report) { r.Challenge = old.challenge() })
	pause := t.pace.pause(ctx)
	for start := time.Now(); time.Since(start) < challengeTimeout+2*pause; {
		if err := t.awaitInSilence(ctx, pause, old.Peer); err != nil {
			return w, false, err
		}
		w, err = t.witnesses.read(ctx, old.node, t.name, pause)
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

// awaitInSilence polls the segment during a long pause. Otherwise a site that returns briefly would seem to answer only the witness.
func (t *tester) awaitInSilence(ctx context.Context, pause time.Duration, ofWitness noderesource.Peer) error {
	waiting, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	for backoff.Sleep(waiting, silenceInterval) == nil {
		if t.site.poll(waiting, t.on, hostsOf(ofWitness)) == outcome.Passed && t.test(ctx, ofWitness) == outcome.Passed {
			return errAnswered
		}
	}
	return ctx.Err()
}

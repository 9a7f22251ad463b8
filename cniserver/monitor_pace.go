// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/leaserules"
)

// verdictGap is the least time between two writes of measured results. A fault of a segment or of its DHCP server changes the entries
// of all its pods, on all nodes at once. The Event on the Node reports it without delay.
const verdictGap = 100 * time.Millisecond

// verdictQueue gives attachments their turns to write a measured result. The zero value is empty.
type verdictQueue struct {
	mu    sync.Mutex
	turns map[string]time.Time // by the attachment's key
	last  time.Time
}

// delayFor returns how long an attachment has to wait. If that is 0, it has used its turn.
func (q *verdictQueue) delayFor(now time.Time, key string) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.turns == nil {
		q.turns = map[string]time.Time{}
	}
	// A turn stays unused if the result has changed back, or the pod is gone.
	maps.DeleteFunc(q.turns, func(_ string, turn time.Time) bool { return now.Sub(turn) > monitorInterval })
	if _, isQueued := q.turns[key]; !isQueued {
		q.last = now.Add(max(q.last.Sub(now), 0) + verdictGap)
		q.turns[key] = q.last
	}
	delay := max(q.turns[key].Sub(now), 0)
	if delay == 0 {
		delete(q.turns, key)
	}
	return delay
}

// hasSameMeasurement reports whether two findings agree in what the probes have found.
func (f findings) hasSameMeasurement(other findings) bool {
	return f.site == other.site && slices.Equal(f.measuredProblems(), other.measuredProblems())
}

func (f findings) measuredProblems() []entryproblem.Problem {
	return slices.DeleteFunc(slices.Clone(f.problems), func(p entryproblem.Problem) bool { return !isMeasured(p) })
}

func (f findings) leaseProblems() []entryproblem.Problem {
	return slices.DeleteFunc(slices.Clone(f.problems), func(p entryproblem.Problem) bool { return !leaserules.IsAboutDHCPClient(p) })
}

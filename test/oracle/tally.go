// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Tally counts what the product has said about the workloads of many trials during their faults.
type Tally struct {
	mu     sync.Mutex
	counts map[string]int
}

// NewTally returns a Tally that is logged when the test ends.
func NewTally(t *testing.T) *Tally {
	tally := &Tally{counts: map[string]int{}}
	t.Cleanup(func() {
		for _, outcome := range slices.Sorted(maps.Keys(tally.counts)) {
			t.Logf("%6d workloads in %s", tally.counts[outcome], outcome)
		}
	})
	return tally
}

// Count adds a command's findings to the tally. They must agree with the traffic.
func (t *Trial) Count(command string, found Findings) {
	t.Tally.mu.Lock()
	defer t.Tally.mu.Unlock()
	for _, w := range t.Site.Workloads {
		t.Tally.counts[command+": "+t.outcome(w, found[w.Name])]++
	}
}

func (t *Trial) outcome(w Workload, found []finding.Finding) string {
	i := slices.IndexFunc(found, isOutage)
	switch {
	case !t.isHarmed(w):
		return "unharmed or idle"
	case i < 0:
		return "harmed, but not seen: " + t.Site.blindSpot(w)
	case firstCause(found[i]) == "":
		return "outage with an observation and no cause"
	case firstCause(found[i]) == finding.UnknownCause.Name:
		return "outage of unknown cause"
	}
	return "outage with the true cause"
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
)

// Score counts the workloads that a fault has harmed, and what a command has said about them.
type Score struct {
	Harmed int
	// Seen have an outage, or a risk if they have a home router's lease. For First, the true cause is the first candidate, and for Single the only one.
	Seen, First, Single int
}

// Tally counts what the product has said about the workloads of many trials during their faults.
type Tally struct {
	mu     sync.Mutex
	scores map[string]Score // by scoreKey
}

// allFaults stands for the sum.
const allFaults Fault = "all faults"

func scoreKey(command string, fault Fault) string { return fmt.Sprintf("%s: %s", command, fault) }

// NewTally returns a Tally that is logged when the test ends.
func NewTally(t *testing.T) *Tally {
	tally := &Tally{scores: map[string]Score{}}
	t.Cleanup(func() {
		for _, key := range slices.Sorted(maps.Keys(tally.scores)) {
			t.Logf("%s: %+v", key, tally.scores[key])
		}
	})
	return tally
}

// Require is RequireAlways for a test that takes its seeds from seed.Each. The scores hold only for all of the usual seeds.
func (tally *Tally) Require(t *testing.T, least map[Fault]Score) {
	t.Helper()
	if os.Getenv(testenv.CasesEnv) != "all" || os.Getenv("SEED") != "" || os.Getenv("SEEDS") != "" {
		t.Log(`The scores are not checked, since they hold only for the seeds of "make test-long".`)
		return
	}
	tally.RequireAlways(t, least)
}

// RequireAlways fails a test if status has said less about a fault than it can. Saying less is never untrue, so no trial notices it.
func (tally *Tally) RequireAlways(t *testing.T, least map[Fault]Score) {
	t.Helper()
	tally.mu.Lock()
	defer tally.mu.Unlock()
	for fault, want := range least {
		got := tally.scores[scoreKey("status", fault)]
		if got.Seen < want.Seen || got.First < want.First || got.Single < want.Single {
			t.Errorf("%s: status has %+v, want at least %+v", fault, got, want)
		}
	}
}

// Count adds a command's findings to the tally. They must agree with the traffic.
func (t *Trial) Count(command string, found Reports) {
	t.Tally.mu.Lock()
	defer t.Tally.mu.Unlock()
	for _, name := range t.harmed {
		for _, key := range []string{scoreKey(command, t.Site.Fault), scoreKey(command, allFaults)} {
			t.Tally.scores[key] = t.addTo(t.Tally.scores[key], found[name].Findings)
		}
	}
}

func (t *Trial) addTo(s Score, found []finding.Finding) Score {
	s.Harmed++
	i := slices.IndexFunc(found, isOutage)
	if t.Site.Fault.isOneOf(ForeignServer, ServerInSubnet) {
		i = slices.IndexFunc(found, func(f finding.Finding) bool { return f.Impact == finding.AtRisk })
	}
	if i < 0 {
		return s
	}
	s.Seen++
	if t.rankOfTruth(found[i]) != 0 {
		return s
	}
	s.First++
	if len(found[i].Causes) == 1 {
		s.Single++
	}
	return s
}

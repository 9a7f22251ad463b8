// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package adoption

import (
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
)

var silentWithoutGateway = Result{NoWitness: true}

// winTakeover leads the claim of host 30 to its grant.
func (f *fixture) winTakeover(silence Result) {
	f.t.Helper()
	f.assertClaims("[192.0.2.30] []")
	f.offerTakeover(1)
	f.runChecks(0, silence)
	f.SetOffer(f.now, offerWith(2, 20, 30))
}

// runChecks lets time pass, and gives all checks that are then due the same result.
func (f *fixture) runChecks(after time.Duration, result Result) {
	f.now = f.now.Add(after)
	for check, ok := f.Advance(f.now); ok; check, ok = f.Advance(f.now) {
		f.Finish(f.now, check, result)
	}
}

// takeAndLose expects that the guest gets host 30 without delay, and then takes it away.
func (f *fixture) takeAndLose(silence Result) {
	f.t.Helper()
	f.use(30)
	f.runChecks(0, silence)
	f.winTakeover(silence)
	f.SetOffer(f.now, offerWith(2, 20))
}

func TestMasterWinsPartitionWithoutGateway(t *testing.T) {
	master, backup := newFixture(t, offerWith(2, 20, 30)), newFixture(t, offerWith(2, 20))
	holder, other := master, backup
	var outages []int
	for second := range 900 {
		for _, f := range []*fixture{master, backup} {
			f.use(30)
			f.runChecks(time.Second, silentWithoutGateway)
		}
		if len(other.Claims().Addrs) > 0 {
			other.winTakeover(silentWithoutGateway)
			holder.SetOffer(holder.now, offerWith(2, 20))
			holder, other = other, holder
		}
		if holder != master {
			outages = append(outages, second)
		}
	}
	if want := []int{0, 31, 92, 213, 454, 755}; !slices.Equal(outages, want) {
		t.Errorf("the master lacks the address for %d seconds, want only the seconds %v: %v", len(outages), want, outages)
	}
}

func TestYieldingEndsWhenHolderAnswers(t *testing.T) {
	f := newFixture(t, offerWith(2, 20))
	f.takeAndLose(silentWithoutGateway)
	f.runChecks(takeover.StandbyInterval, silentWithoutGateway)
	f.assertClaims("[] []")
	f.assertOutcomes("has adopted", "may be cut off")
	f.runChecks(takeover.StandbyInterval, partnerAnswers)
	f.runChecks(takeover.StandbyInterval, silentWithoutGateway)
	f.assertClaims("[192.0.2.30] []")
}

func TestRepeatedFailoversWithoutGatewayAreQuick(t *testing.T) {
	f := newFixture(t, offerWith(2, 20))
	for range 10 {
		f.takeAndLose(silentWithoutGateway)
		f.runChecks(0, Result{Removed: true})
	}
}

func TestNodeThatHearsGatewayDoesNotYield(t *testing.T) {
	f := newFixture(t, offerWith(2, 20))
	f.takeAndLose(Result{})
	f.runChecks(takeover.StandbyInterval, Result{})
	f.assertClaims("[192.0.2.30] []")
}

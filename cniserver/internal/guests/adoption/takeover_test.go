// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package adoption

import (
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const checkOfShared = "{192.0.2.30 true []}"

var partnerAnswers = Result{Host: net.HardwareAddr{2, 0, 0, 0, 0, 9}}

// offerTakeover answers the claim of host 30 by a guest that has host 20.
func (f *fixture) offerTakeover(term int) podnet.Takeover {
	offer := offerWith(2, 20)
	t := podnet.Takeover{Addr: host(30), Term: term}
	offer.Rejected = []podnet.RejectedClaim{{Addr: host(30), Message: "another VM has it", Takeover: t}}
	f.SetOffer(f.now, offer)
	return t
}

func (f *fixture) assertTakeovers(want ...podnet.Takeover) {
	f.t.Helper()
	if got := f.Claims().Takeovers; !slices.Equal(got, want) {
		f.t.Fatalf("accepted %v, want %v", got, want)
	}
}

// TestAdviceSparesOtherHost checks the remedy for an address that is in use. The node can't tell who has answered, and
// that may be another node.
func TestAdviceSparesOtherHost(t *testing.T) {
	f := newFixture(t, offerWith(1))
	f.use(30)
	f.check(0, checkOfShared, partnerAnswers)
	f.assertOutcomes("02:00:00:00:00:09 has it: give the guest another address, or, if the guest is a copy of that host, stop the original")
}

func TestTakeoverNeedsSilenceOfEachHolder(t *testing.T) {
	f := newFixture(t, offerWith(2, 20))
	f.use(30)
	f.check(0, checkOfShared, Result{})
	f.offerTakeover(1)
	ofFirstHolder, _ := f.Advance(f.now)
	second := f.offerTakeover(2)
	f.Finish(f.now, ofFirstHolder, Result{})
	f.assertTakeovers()
	f.check(0, checkOfShared, Result{})
	f.offerTakeover(2)
	f.assertTakeovers(second)
	f.SetOffer(f.now, offerWith(2, 20, 30))
	f.assertTakeovers()
	f.assertOutcomes("has adopted 192.0.2.30 from another VM")
}

func TestUnprovenSilenceLeadsToStandby(t *testing.T) {
	for _, result := range []Result{partnerAnswers, {Err: errors.New("no gateway")}} {
		f := newFixture(t, offerWith(2, 20))
		f.use(30)
		f.check(0, checkOfShared, Result{})
		f.offerTakeover(1)
		f.check(0, checkOfShared, result)
		f.assertClaims("[] []")
		f.SetOffer(f.now, offerWith(2, 20))
		for range 600 {
			f.check(takeover.StandbyInterval, checkOfShared, result)
		}
		f.assertOutcomes("can't adopt")
		f.check(takeover.StandbyInterval, checkOfShared, Result{})
		f.assertClaims("[192.0.2.30] []")
		f.assertTakeovers()
	}
}

func TestStandbyForUnknownHostSlowsDown(t *testing.T) {
	f := newFixture(t, offerWith(2, 20))
	f.HasAddress = true
	f.use(30)
	f.check(0, checkOfShared, partnerAnswers)
	for range quickStandbyChecks {
		f.check(takeover.StandbyInterval, checkOfShared, partnerAnswers)
	}
	f.check(slowStandbyInterval, checkOfShared, partnerAnswers)
}

func TestStandbyForPossiblePartnerStaysQuick(t *testing.T) {
	for _, first := range []Result{{Host: partnerAnswers.Host, HostKind: Partner}, {Host: partnerAnswers.Host, HostKind: Unidentified}} {
		f := newFixture(t, offerWith(2, 20))
		f.HasAddress = true
		f.use(30)
		f.check(0, checkOfShared, first)
		for range 10 * quickStandbyChecks {
			f.check(takeover.StandbyInterval, checkOfShared, partnerAnswers)
		}
	}
}

func TestLostAddressIsOnStandbyUntilRemoved(t *testing.T) {
	f := newFixture(t, offerWith(2, 20, 30))
	f.SetOffer(f.now, offerWith(2, 20))
	f.check(takeover.StandbyInterval, checkOfShared, Result{Removed: true})
	f.pass(time.Minute)
	f.assertOutcomes()
	f.use(30)
	if check, ok := f.Advance(f.now); !ok || check.Standby {
		t.Errorf("the fail-back causes the check %+v (%t), want one that doesn't disturb the guest", check, ok)
	}
}

func TestFurtherAddressesAreCheckedTogether(t *testing.T) {
	f := newFixture(t, offerWith(8, 20))
	f.HasAddress = true
	for n := 30; n < 37; n++ {
		f.use(n)
		if _, ok := f.Advance(f.now); !ok {
			t.Fatalf("the check of %s waits", host(n))
		}
	}
}

// TestUseAtEndOfStandbyIsChecked has a frame that the watcher reads just before a check ends, and reports just after.
func TestUseAtEndOfStandbyIsChecked(t *testing.T) {
	f := newFixture(t, offerWith(2, 20, 30))
	f.SetOffer(f.now, offerWith(2, 20))
	f.now = f.now.Add(takeover.StandbyInterval)
	check, _ := f.Advance(f.now)
	ended := f.now.Add(time.Millisecond)
	f.Finish(ended, check, Result{Removed: true})
	f.use(30)
	f.now = ended
	f.check(0, checkOfShared, Result{})
}

// TestQuietGuestGetsAnotherTry has a guest that announces a shared address only once, while the controller is down, or has yet to
// withdraw the previous holder's grant.
func TestQuietGuestGetsAnotherTry(t *testing.T) {
	for name, fail := range map[string]func(*fixture){
		"no answer": func(f *fixture) { f.pass(answerTimeout) },
		"rejection": func(f *fixture) {
			offer := offerWith(2, 20)
			offer.Rejected = []podnet.RejectedClaim{{Addr: host(30), Message: "another VM has it"}}
			f.SetOffer(f.now, offer)
			f.SetOffer(f.now, offerWith(2, 20))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, offerWith(2, 20, 30))
			f.SetOffer(f.now, offerWith(2, 20))
			f.check(takeover.StandbyInterval, checkOfShared, Result{})
			fail(f)
			f.assertClaims("[] []")
			f.check(firstRetry, checkOfShared, Result{})
			f.assertClaims("[192.0.2.30] []")
		})
	}
}

var silentWithoutGateway = Result{MayBeCutOff: true}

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

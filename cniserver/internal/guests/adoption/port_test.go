// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package adoption

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func host(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

// offerWith returns an offer of the hosts 1 to 49, with the gateway at 1, in which these hosts are granted.
func offerWith(perNIC int, granted ...int) *podnet.Adoption {
	offer := &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{{First: host(1), Last: host(49), Gateway: host(1), PerNIC: perNIC}}}
	for _, n := range granted {
		offer.Granted = append(offer.Granted, podnet.AdoptedAddress{Addr: netip.PrefixFrom(host(n), 24)})
	}
	return offer
}

// fixture is a Port with a clock.
type fixture struct {
	*Port
	t   *testing.T
	now time.Time
}

func newFixture(t *testing.T, offer *podnet.Adoption) *fixture {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	return &fixture{NewPort(now, offer, podnet.Claims{}), t, now}
}

func (f *fixture) use(n int) bool { return f.Use(f.now, host(n), netip.Addr{}) }

// check expects a check to be due after exactly the given time, and finishes it.
func (f *fixture) check(after time.Duration, want string, result Result) {
	f.t.Helper()
	if wait := max(f.Deadline().Sub(f.now), 0); wait != after {
		f.t.Fatalf("the deadline is in %v, want %v", wait, after)
	}
	f.now = f.now.Add(after)
	check, ok := f.Advance(f.now)
	if got := fmt.Sprintf("{%v %v %v}", check.Addr, check.Probe, check.Ask); !ok || got != want {
		f.t.Fatalf("check %s (%t), want %s", got, ok, want)
	}
	if _, second := f.Advance(f.now); second {
		f.t.Fatal("two checks run at once")
	}
	f.Finish(f.now, check, result)
}

// pass lets time pass, after which no check may be due.
func (f *fixture) pass(d time.Duration) {
	f.t.Helper()
	f.now = f.now.Add(d)
	if check, ok := f.Advance(f.now); ok {
		f.t.Fatalf("unexpected check %v", check)
	}
}

func (f *fixture) assertClaims(want string) {
	f.t.Helper()
	claims := f.Claims()
	if got := fmt.Sprint(claims.Addrs, claims.Abandoned); got != want {
		f.t.Fatalf("claimed and abandoned: %s, want %s", got, want)
	}
}

// assertOutcomes expects one new outcome for each text.
func (f *fixture) assertOutcomes(texts ...string) []Outcome {
	f.t.Helper()
	got := f.TakeOutcomes()
	if len(got) != len(texts) {
		f.t.Fatalf("outcomes %v, want %q", got, texts)
	}
	for i, text := range texts {
		if !strings.Contains(got[i].Message, text) {
			f.t.Errorf("outcome %q lacks %q", got[i].Message, text)
		}
	}
	return got
}

func TestUsedAddressIsProbedClaimedAndAdopted(t *testing.T) {
	f := newFixture(t, offerWith(1))
	f.OnProbe(f.now, host(20))
	f.pass(0)
	f.Use(f.now, host(20), host(7))
	f.assertClaims("[] []")
	f.check(0, "{192.0.2.20 true []}", Result{})
	f.assertClaims("[192.0.2.20] []")
	f.SetOffer(f.now, offerWith(1, 20))
	f.assertClaims("[] []")
	if o := f.assertOutcomes("has adopted 192.0.2.20")[0]; !o.Adopted || o.Peer != host(7) {
		t.Errorf("outcome %+v", o)
	}
	f.use(20)
	if at := f.Deadline(); !at.IsZero() {
		t.Errorf("an adopted address causes work at %v", at)
	}
}

func TestAddressOfAnotherHostIsRetriedWhenUsed(t *testing.T) {
	f := newFixture(t, offerWith(1))
	taken := Result{Host: net.HardwareAddr{2, 0, 0, 0, 0, 9}}
	f.use(20)
	f.check(0, "{192.0.2.20 true []}", taken)
	f.assertOutcomes("MAC address 02:00:00:00:00:09")
	for _, delay := range []time.Duration{firstRetry, 2 * firstRetry} {
		f.pass(delay - time.Second)
		f.use(20)
		f.pass(time.Second)
		f.use(20)
		f.check(0, "{192.0.2.20 true []}", taken)
	}
	f.assertClaims("[] []")
	f.assertOutcomes()
	if len(f.Problems(f.now)) != 1 {
		t.Errorf("problems %v", f.Problems(f.now))
	}
	f.pass(forgetAfter)
	if len(f.Problems(f.now)) != 0 {
		t.Errorf("an unused address is still a problem: %v", f.Problems(f.now))
	}
}

func TestUnusedFurtherAddressIsSoonNoProblem(t *testing.T) {
	f := newFixture(t, offerWith(1, 20))
	f.HasAddress = true
	f.use(70)
	f.pass(outsideDelay)
	f.assertOutcomes("outside the ranges")
	f.pass(time.Minute)
	if got := f.Problems(f.now); len(got) != 0 {
		t.Errorf("an unused address is still a problem: %v", got)
	}
	f.use(70)
	f.pass(0)
	f.assertOutcomes()
	if got := f.Problems(f.now); len(got) != 1 {
		t.Errorf("after another use, got the problems %v, want one", got)
	}
}

func TestFailedProbeClaimsNothing(t *testing.T) {
	f := newFixture(t, offerWith(1))
	f.use(20)
	f.check(0, "{192.0.2.20 true []}", Result{Err: errors.New("no buffer space")})
	f.assertClaims("[] []")
	f.assertOutcomes("no buffer space")
}

func TestUnansweredClaimIsWithdrawn(t *testing.T) {
	f := newFixture(t, offerWith(1))
	f.use(20)
	f.check(0, "{192.0.2.20 true []}", Result{})
	f.pass(answerTimeout)
	f.assertClaims("[] []")
	f.assertOutcomes("the controller has not answered")
}

func TestAddressesThatNeedNoProbe(t *testing.T) {
	for _, c := range []struct {
		offer *podnet.Adoption
		host  int
		want  string
	}{
		{offerWith(1), 1, "gateway's address"},
		{offerWith(1), 60, "give the guest an address in 192.0.2.1-192.0.2.49 if one is free"},
		{offerWith(1, 20), 60, "open a range for it, with addressesPerNIC: 2"},
		{offerWith(8, 20, 21, 22, 23, 24, 25, 26, 27), 60, "remove another address from the guest"},
		{&podnet.Adoption{Open: true}, 20, "no range for it is open"},
	} {
		f := newFixture(t, c.offer)
		f.use(c.host)
		f.pass(outsideDelay)
		f.assertOutcomes(c.want)
	}
}

func TestOtherAddressesAreLeftToTheCaller(t *testing.T) {
	if newFixture(t, nil).use(20) {
		t.Error("an address is handled on a network without adoption")
	}
	f := newFixture(t, offerWith(1))
	if f.Use(f.now, netip.MustParseAddr("169.254.1.1"), netip.Addr{}) {
		t.Error("a link-local address is handled")
	}
}

func TestPreviousLeaseIsNotReported(t *testing.T) {
	f := newFixture(t, offerWith(1))
	f.use(60) // a DHCP client looks for the network of its previous lease
	f.OnDHCP(f.now)
	f.pass(exchangeTime)
	f.OnDHCP(f.now)
	f.use(60)
	f.pass(outsideDelay)
	f.OnLease(f.now, host(61))
	f.pass(exchangeTime)
	f.assertOutcomes()
}

func TestAddressIsReportedDespiteDHCP(t *testing.T) {
	f := newFixture(t, offerWith(1))
	for range 10 { // no server answers
		f.OnDHCP(f.now)
		f.use(60)
		f.pass(3 * time.Second)
	}
	f.assertOutcomes("192.0.2.60, so only audit mode lets its traffic from that address pass: it is outside the ranges")
}

func TestRenumbering(t *testing.T) {
	renumbered := func() *fixture {
		f := newFixture(t, offerWith(1, 20))
		f.OnProbe(f.now, host(21))
		f.use(21)
		f.check(settleTime, "{192.0.2.21 true [192.0.2.20]}", Result{Abandoned: []netip.Addr{host(20)}})
		f.assertClaims("[192.0.2.21] [192.0.2.20]")
		return f
	}
	f := renumbered()
	f.SetOffer(f.now, offerWith(1))
	f.SetOffer(f.now, offerWith(1, 21))
	f.assertClaims("[] []")
	f.assertOutcomes("adopted 192.0.2.21, and has given up 192.0.2.20")

	f = renumbered()
	offer := offerWith(1, 20)
	offer.Rejected = []podnet.RejectedClaim{{Addr: host(21), Message: "another VM has it"}}
	f.SetOffer(f.now, offer)
	f.assertClaims("[] []")
	f.assertOutcomes("another VM has it")

	f = renumbered()
	f.use(20)
	f.assertClaims("[192.0.2.21] []")
}

func TestGuestBelowItsLimitIsAskedAfterwards(t *testing.T) {
	f := newFixture(t, offerWith(2, 20))
	f.use(21)
	f.check(0, "{192.0.2.21 true []}", Result{})
	f.SetOffer(f.now, offerWith(2, 20, 21))
	f.check(settleTime, "{192.0.2.21 false [192.0.2.20]}", Result{Abandoned: []netip.Addr{host(20)}})
	f.assertClaims("[] [192.0.2.20]")
	f.SetOffer(f.now, offerWith(2, 21))
	f.assertClaims("[] []")
}

func TestRenumberingBeforeFirstAnswer(t *testing.T) {
	f := newFixture(t, offerWith(1))
	f.use(20)
	f.check(0, "{192.0.2.20 true []}", Result{})
	f.use(21)
	f.check(0, "{192.0.2.21 true []}", Result{})
	overLimit := offerWith(1, 20)
	overLimit.Rejected = []podnet.RejectedClaim{{Addr: host(21), Message: "over the NIC's limit"}}
	f.SetOffer(f.now, overLimit)
	f.assertOutcomes("has adopted 192.0.2.20")
	f.assertClaims("[] []")
	f.pass(time.Minute) // the controller has yet to see that the claim is withdrawn

	f.SetOffer(f.now, offerWith(1, 20))
	f.check(0, "{192.0.2.21 true [192.0.2.20]}", Result{Abandoned: []netip.Addr{host(20)}})
	f.assertClaims("[192.0.2.21] [192.0.2.20]")

	f.SetOffer(f.now, overLimit) // the guest has been asked, so this rejection stands
	f.assertOutcomes("over the NIC's limit")
	f.SetOffer(f.now, offerWith(1, 20))
	f.pass(firstRetry)
}

func TestGuestIsAskedAfterEachAdoption(t *testing.T) {
	old6, new6 := netip.MustParseAddr("2001:db8::20"), netip.MustParseAddr("2001:db8::21")
	dualStack := func(offer *podnet.Adoption, granted ...netip.Addr) *podnet.Adoption {
		offer.Ranges = append(offer.Ranges, podnet.AdoptionRange{First: old6, Last: new6, PerNIC: 2})
		for _, addr := range granted {
			offer.Granted = append(offer.Granted, podnet.AdoptedAddress{Addr: netip.PrefixFrom(addr, 64)})
		}
		return offer
	}
	f := newFixture(t, dualStack(offerWith(2, 20), old6))
	f.use(21)
	f.check(0, "{192.0.2.21 true []}", Result{})
	f.Use(f.now, new6, netip.Addr{})
	f.check(0, "{2001:db8::21 true []}", Result{})
	f.SetOffer(f.now, dualStack(offerWith(2, 20, 21), old6, new6))
	f.check(settleTime, "{192.0.2.21 false [192.0.2.20]}", Result{Abandoned: []netip.Addr{host(20)}})
	f.check(0, "{2001:db8::21 false [2001:db8::20]}", Result{Abandoned: []netip.Addr{old6}})
	f.assertClaims("[] [192.0.2.20 2001:db8::20]")
}

func TestGuestWithNewLeaseIsAskedOnce(t *testing.T) {
	f := newFixture(t, offerWith(1, 20))
	f.OnLease(f.now, host(100))
	f.check(settleTime, "{192.0.2.100 false [192.0.2.20]}", Result{})
	f.OnLease(f.now, host(100))
	f.pass(settleTime)
	f.assertClaims("[] []")
}

func TestSilenceOfProbingGuestCostsNoAddress(t *testing.T) {
	for probed, want := range map[int]string{20: "[] []", 21: "[192.0.2.21] [192.0.2.20]", 1: "[192.0.2.21] [192.0.2.20]"} { // the node probes 21 and 1
		f := newFixture(t, offerWith(1, 20))
		f.use(21)
		check, _ := f.Advance(f.now)
		f.OnProbe(f.now, host(probed))
		f.Finish(f.now, check, Result{Abandoned: []netip.Addr{host(20)}})
		f.assertClaims(want)
	}
}

func TestRangeOpenedLaterIsProbedAfterDelay(t *testing.T) {
	f := newFixture(t, &podnet.Adoption{Open: true})
	f.use(20)
	f.pass(outsideDelay)
	f.SetOffer(f.now, offerWith(2))
	f.use(21)
	f.check(offerDelay, "{192.0.2.20 true []}", Result{})
	f.check(0, "{192.0.2.21 true []}", Result{})
}

func TestLearnedAddressIsProbed(t *testing.T) {
	f := newFixture(t, offerWith(1))
	offer := offerWith(1)
	offer.Learned = []netip.Addr{host(20)}
	f.SetOffer(f.now, offer)
	f.check(0, "{192.0.2.20 true []}", Result{})
}

func TestRestartProbesClaimsAgain(t *testing.T) {
	f := newFixture(t, nil)
	f.Port = NewPort(f.now, offerWith(1, 20), podnet.Claims{Addrs: []netip.Addr{host(21)}, Abandoned: []netip.Addr{host(20)}})
	f.assertClaims("[] []")
	f.check(0, "{192.0.2.21 true [192.0.2.20]}", Result{})
}

func TestNumberOfAddressesIsLimited(t *testing.T) {
	f := newFixture(t, offerWith(1))
	for n := 250; n > 1; n-- {
		f.use(n)
	}
	f.now = f.now.Add(outsideDelay)
	for check, ok := f.Advance(f.now); ok; check, ok = f.Advance(f.now) {
		f.Finish(f.now, check, Result{})
	}
	claims := f.Claims()
	if err := claims.Validate(); err != nil || len(claims.Addrs) != podnet.MaxAdopted || len(f.Problems(f.now)) != maxOutside {
		t.Errorf("%d claims (%v) and %d problems", len(claims.Addrs), err, len(f.Problems(f.now)))
	}
	overflows := slices.DeleteFunc(f.TakeOutcomes(), func(o Outcome) bool { return !strings.Contains(o.Message, "too many addresses") })
	if len(overflows) != 1 {
		t.Errorf("the addresses beyond the limit are reported as %v", overflows)
	}
}

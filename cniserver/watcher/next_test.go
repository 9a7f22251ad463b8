// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var compareAddrs = cmp.Comparer(func(a, b netip.Addr) bool { return a == b })
var comparePrefixes = cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })

func start() time.Time { return time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC) }

func guestMAC() []byte { return []byte{0x0a, 0x58, 0, 0, 0, 7} }

const (
	open  = podnet.StateOpen
	bound = podnet.StateBound
	lost  = podnet.StateLost
)

// leaseOf returns a lease that begins at the given time and lasts an hour.
func leaseOf(addr string, from time.Time) dhcp.Lease {
	return dhcp.Lease{
		Addr: netip.MustParsePrefix(addr + "/24"), Gateway: netip.MustParseAddr("192.0.2.1"), Server: netip.MustParseAddr("192.0.2.2"),
		HardwareAddr: guestMAC(), ClientID: []byte{1, 2}, Acquired: from, Expires: from.Add(time.Hour),
	}
}

// chosen returns the lease that stands for an address that a guest has chosen and OVN has learned.
func chosen(addr string) dhcp.Lease {
	return dhcp.Lease{Addr: netip.MustParsePrefix(addr + "/24"), Gateway: netip.MustParseAddr("192.0.2.1"), HardwareAddr: guestMAC(), ClientID: []byte{}}
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

func arp(s string) ARP { return ARP{Sender: addr(s)} }

// after returns the state after these sightings, which come a second apart, and the time of the last one.
func after(s State, now time.Time, seen ...Sighting) (State, time.Time) {
	for _, e := range seen {
		now = now.Add(time.Second)
		s, _ = s.Next(now, e)
	}
	return s, now
}

// situation returns a state to begin a test with, and the time.
func situation(t *testing.T, name string) (State, time.Time) {
	t.Helper()
	t0 := start()
	s := NewState(t0)
	ack := Ack{Lease: leaseOf("192.0.2.10", t0)}
	switch name {
	case "open, no address":
		return s, t0.Add(20 * time.Second)
	case "open, probed":
		s, _ = after(s, t0, Probed{leaseOf("192.0.2.10", t0)})
		return s, t0.Add(20 * time.Second)
	case "open, started over":
		s, _ = after(s, t0, ack, Discover{})
		return s, t0.Add(5 * time.Second)
	case "open, released":
		s, _ = after(s, t0, ack, Release{addr("192.0.2.10")})
		return s, t0.Add(20 * time.Second)
	case "bound":
		s, _ = after(s, t0, ack)
		return s, t0.Add(20 * time.Second)
	case "lost":
		s, _ = after(s, t0, ack)
		s, _ = s.Next(t0.Add(time.Hour), Tick{})
		return s, t0.Add(time.Hour + 20*time.Second)
	}
	t.Fatalf("no situation %q", name)
	return s, t0
}

// said returns a short text for each effect.
func said(effects Effects) []string {
	out := []string{}
	for _, e := range effects.Events {
		out = append(out, e.Reason)
	}
	if effects.Unused != nil {
		out = append(out, "release "+effects.Unused.Addr.Addr().String())
	}
	if p := effects.Publish; p != nil {
		a := "no address"
		if p.Addr.IsValid() {
			a = p.Addr.String()
		}
		out = append(out, fmt.Sprintf("publish %s %s", p.State, a))
	}
	return out
}

// TestNext checks what each kind of sighting does in each state.
func TestNext(t *testing.T) {
	t0 := start()
	const x, y = "192.0.2.10", "192.0.2.20"
	seen := map[string]Sighting{
		"DISCOVER": Discover{}, "REQUEST of x": Request{Addr: addr(x)}, "REQUEST of y": Request{Addr: addr(y)}, "REQUEST": Request{}, "INFORM": Inform{}, "RARP": RARP{}, "gone": Gone{}, "tick": Tick{},
		"NAK of x": Nak{addr(x)}, "NAK of y": Nak{addr(y)}, "DECLINE of x": Decline{addr(x)}, "DECLINE of y": Decline{addr(y)},
		"RELEASE of x": Release{addr(x)}, "RELEASE of y": Release{addr(y)},
		"ACK of x": Ack{Lease: leaseOf(x, t0.Add(time.Hour))}, "ACK of y": Ack{Lease: leaseOf(y, t0.Add(time.Hour))},
		"ARP of x": arp(x), "ARP of y": arp(y), "ARP probe": arp("0.0.0.0"), "ARP of the gateway": arp("192.0.2.1"),
		"foreign MAC": ForeignMAC{guestMAC()}, "server": ServerTraffic{}, "overrun": Overrun{Class: "x"},
		"probe of x": Probed{leaseOf(x, t0.Add(time.Hour))}, "probe of y": Probed{leaseOf(y, t0.Add(time.Hour))},
		"x learned": Learned{chosen(x)}, "y learned": Learned{chosen(y)}, "gateway learned": Learned{chosen("192.0.2.1")},
	}
	// A sighting that a case doesn't name changes nothing. These are reported in every state.
	incidents := map[string][]string{"foreign MAC": {ReasonForeignMAC}, "server": {ReasonServerTraffic}, "overrun": {ReasonOverrun}}
	type outcome struct {
		phase, addr string
		effects     []string
	}
	for _, c := range []struct {
		name, phase, addr string
		want              map[string]outcome
	}{
		{"open, no address", open, "", map[string]outcome{
			"ACK of x":   {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"ACK of y":   {bound, y, []string{"publish bound 192.0.2.20/24"}},
			"probe of x": {open, x, []string{"publish open 192.0.2.10/24"}},
			"probe of y": {open, y, []string{"publish open 192.0.2.20/24"}},
			"x learned":  {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"y learned":  {bound, y, []string{"publish bound 192.0.2.20/24"}},
		}},
		{"open, probed", open, x, map[string]outcome{
			"ACK of x":           {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"ACK of y":           {bound, y, []string{ReasonAddressChanged, "release 192.0.2.10", "publish bound 192.0.2.20/24"}},
			"ARP of x":           {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"ARP of the gateway": {open, x, []string{ReasonClaimDropped}},
			"DECLINE of x":       {open, "", []string{"publish open no address"}},
			"NAK of x":           {open, x, []string{"publish open 192.0.2.10/24"}}, // with another expiry
			"RELEASE of x":       {open, x, []string{"publish open 192.0.2.10/24"}},
			"probe of x":         {open, x, []string{"publish open 192.0.2.10/24"}}, // with another expiry
			"probe of y":         {open, y, []string{"publish open 192.0.2.20/24"}},
			"x learned":          {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"y learned":          {bound, y, []string{ReasonAddressChanged, "release 192.0.2.10", "publish bound 192.0.2.20/24"}},
		}},
		{"open, started over", open, x, map[string]outcome{
			"ACK of x":           {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"ACK of y":           {bound, y, []string{ReasonAddressChanged, "publish bound 192.0.2.20/24"}},
			"ARP of the gateway": {open, x, []string{ReasonClaimDropped}},
			"DECLINE of x":       {open, "", []string{"publish open no address"}},
			"NAK of x":           {open, x, []string{"publish open 192.0.2.10/24"}},
			"RELEASE of x":       {open, x, []string{"publish open 192.0.2.10/24"}},
			"probe of y":         {open, x, []string{"release 192.0.2.20"}},
			"x learned":          {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"y learned":          {bound, y, []string{ReasonAddressChanged, "publish bound 192.0.2.20/24"}},
		}},
		{"open, released", open, x, map[string]outcome{
			"ACK of x":           {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"ACK of y":           {bound, y, []string{ReasonAddressChanged, "publish bound 192.0.2.20/24"}},
			"ARP of the gateway": {open, x, []string{ReasonClaimDropped}},
			"DECLINE of x":       {open, "", []string{"publish open no address"}},
			"probe of x":         {open, x, []string{"publish open 192.0.2.10/24"}},
			"probe of y":         {open, y, []string{"publish open 192.0.2.20/24"}},
			"x learned":          {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"y learned":          {bound, y, []string{ReasonAddressChanged, "publish bound 192.0.2.20/24"}},
		}},
		{"bound", bound, x, map[string]outcome{
			"DISCOVER":           {open, x, []string{"publish open 192.0.2.10/24"}},
			"NAK of x":           {open, x, []string{"publish open 192.0.2.10/24"}},
			"NAK of y":           {open, x, []string{"publish open 192.0.2.10/24"}},
			"DECLINE of x":       {open, "", []string{"publish open no address"}},
			"DECLINE of y":       {open, x, []string{"publish open 192.0.2.10/24"}},
			"RELEASE of x":       {open, x, []string{"publish open 192.0.2.10/24"}},
			"ACK of x":           {bound, x, []string{"publish bound 192.0.2.10/24"}}, // with another expiry
			"ACK of y":           {bound, y, []string{ReasonAddressChanged, "publish bound 192.0.2.20/24"}},
			"ARP of y":           {bound, x, []string{ReasonClaimDropped}},
			"ARP of the gateway": {bound, x, []string{ReasonClaimDropped}},
			"probe of y":         {bound, x, []string{"release 192.0.2.20"}},
			"REQUEST of y":       {open, x, []string{"publish open 192.0.2.10/24"}},
		}},
		{"lost", lost, "", map[string]outcome{
			"DISCOVER":           {open, "", []string{"publish open no address"}},
			"NAK of x":           {open, "", []string{"publish open no address"}},
			"NAK of y":           {open, "", []string{"publish open no address"}},
			"DECLINE of x":       {open, "", []string{"publish open no address"}},
			"DECLINE of y":       {open, "", []string{"publish open no address"}},
			"ACK of x":           {bound, x, []string{ReasonAddressChanged, "publish bound 192.0.2.10/24"}},
			"ACK of y":           {bound, y, []string{ReasonAddressChanged, "publish bound 192.0.2.20/24"}},
			"ARP of x":           {lost, "", []string{ReasonClaimDropped}},
			"ARP of y":           {lost, "", []string{ReasonClaimDropped}},
			"ARP of the gateway": {lost, "", []string{ReasonClaimDropped}},
			"probe of x":         {open, x, []string{"publish open 192.0.2.10/24"}},
			"probe of y":         {open, y, []string{"publish open 192.0.2.20/24"}},
			"x learned":          {bound, x, []string{"publish bound 192.0.2.10/24"}},
			"y learned":          {bound, y, []string{"publish bound 192.0.2.20/24"}},
		}},
	} {
		for name, e := range seen {
			t.Run(c.name+"/"+name, func(t *testing.T) {
				s, now := situation(t, c.name)
				before, err := json.Marshal(s)
				if err != nil {
					t.Fatal(err)
				}
				want, ok := c.want[name]
				if !ok {
					want = outcome{c.phase, c.addr, incidents[name]}
				}
				got, effects := s.Next(now, e)
				gotAddr := ""
				if got.Lease.Addr.IsValid() {
					gotAddr = got.Lease.Addr.Addr().String()
				}
				if want.effects == nil {
					want.effects = []string{}
				}
				if diff := cmp.Diff([]any{want.phase, want.addr, want.effects}, []any{got.Phase, gotAddr, said(effects)}); diff != "" {
					t.Errorf("(-want +got):\n%s", diff)
				}
				if unchanged, _ := json.Marshal(s); string(unchanged) != string(before) {
					t.Errorf("the old state was changed: %s, was %s", unchanged, before)
				}
			})
		}
	}
}

// TestChoosing checks that a guest that may choose its address can speak from
// a new one, so that OVN can learn it, as long as it doesn't change too often.
func TestChoosing(t *testing.T) {
	s, now := situation(t, "bound")
	s.Chooses = true
	for i := range movesPerMinute - 1 { // the ACK was the first change
		a := fmt.Sprintf("192.0.2.%d", 20+i%2*10)
		var effects Effects
		s, effects = s.Next(now, arp(a))
		// The write may have to wait, but the claim isn't reported.
		if s.Phase != open || slices.Contains(said(effects), ReasonClaimDropped) {
			t.Fatalf("change %d: %s %v", i, s.Phase, said(effects))
		}
		if s, _ = s.Next(now.Add(time.Second), Learned{chosen(a)}); s.Phase != bound || s.Lease.Addr.Addr() != addr(a) {
			t.Fatalf("change %d: %s %v", i, s.Phase, s.Lease.Addr)
		}
		now = now.Add(2 * time.Second)
	}
	s, effects := s.Next(now, arp("192.0.2.99"))
	if diff := cmp.Diff([]any{bound, []string{ReasonClaimDropped}}, []any{s.Phase, said(effects)}); diff != "" {
		t.Errorf("one too many (-want +got):\n%s", diff)
	}
	for _, a := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.255"} {
		s, now := situation(t, "bound")
		s.Chooses = true
		if s, effects = s.Next(now, arp(a)); s.Phase != bound || !slices.Equal(said(effects), []string{ReasonClaimDropped}) {
			t.Errorf("%s: %s %v", a, s.Phase, said(effects))
		}
	}
	s, now = situation(t, "lost")
	s.Chooses = true
	if s, effects = s.Next(now, arp("192.0.2.99")); s.Phase != lost || len(said(effects)) != 0 {
		t.Errorf("without a lease: %s %v", s.Phase, said(effects))
	}
}

// TestACKBeforeLearned checks that an address from a server isn't replaced by one that OVN has learned by ARP.
func TestACKBeforeLearned(t *testing.T) {
	s, now := situation(t, "open, probed")
	s, now = after(s, now, Ack{Lease: leaseOf("192.0.2.20", now)}, Learned{chosen("192.0.2.30")})
	if s.Phase != bound || s.Lease.Addr.Addr() != addr("192.0.2.20") {
		t.Errorf("%s %v", s.Phase, s.Lease.Addr)
	}
	if s, _ = s.Next(now.Add(time.Hour), Tick{}); s.Phase != lost {
		t.Errorf("at its end: %s", s.Phase)
	}
}

// TestARPAfterStartingOver checks that ARP doesn't hold a guest to its old address
// while the guest asks for a lease. It does so again if the guest gets none.
func TestARPAfterStartingOver(t *testing.T) {
	s, now := situation(t, "open, started over")
	if s, _ = s.Next(now, arp("192.0.2.10")); s.Phase != open {
		t.Errorf("during the exchange: %s", s.Phase)
	}
	if s, _ = s.Next(now.Add(exchangeTime), arp("192.0.2.10")); s.Phase != bound {
		t.Errorf("after the exchange: %s", s.Phase)
	}
}

// TestReleasedAddressIsNotConfirmed checks that ARP doesn't confirm an address that
// the guest has released or a server has refused, and that the port soon loses it.
func TestReleasedAddressIsNotConfirmed(t *testing.T) {
	for _, e := range []Sighting{Release{addr("192.0.2.10")}, Nak{addr("192.0.2.10")}} {
		s, now := situation(t, "bound")
		s, _ = s.Next(now, e)
		end := now.Add(voidLimit)
		s, _ = s.Next(end.Add(-time.Second), arp("192.0.2.10"))
		s, _ = s.Next(end.Add(-time.Second), e) // a repetition doesn't prolong it
		if s.Phase != open || s.Confirmed || !s.Lease.Addr.IsValid() || !s.Deadline().Equal(end) {
			t.Errorf("%T: %s, confirmed %v, address %v, deadline %v", e, s.Phase, s.Confirmed, s.Lease.Addr, s.Deadline())
		}
		again, _ := s.Next(end.Add(-time.Second), Ack{Lease: leaseOf("192.0.2.10", start().Add(2*time.Hour))})
		if again, _ = again.Next(end, Tick{}); again.Phase != bound {
			t.Errorf("%T: after an ACK: %s", e, again.Phase)
		}
		s, effects := s.Next(end, Tick{})
		if s.Phase != open || s.Lease.Addr.IsValid() {
			t.Errorf("%T: in the end: %s %v", e, s.Phase, s.Lease.Addr)
		}
		if got := said(effects); !slices.Contains(got, "publish open no address") || slices.Contains(got, ReasonLeaseLost) {
			t.Errorf("%T: in the end: %v", e, got)
		}
	}
}

// TestExpiry checks what becomes of a port when its lease ends.
func TestExpiry(t *testing.T) {
	end := start().Add(time.Hour)
	for _, c := range []struct {
		name, phase string
		effects     []string
	}{
		{"open, probed", open, []string{ReasonProbeExpired, "publish open no address"}},
		{"open, started over", lost, []string{ReasonLeaseLost, "publish lost no address"}},
		{"bound", lost, []string{ReasonLeaseLost, "publish lost no address"}},
	} {
		s, now := situation(t, c.name)
		s, _ = s.Next(now.Add(2*time.Minute), Tick{}) // so that the port is already reported as open
		if got := s.Deadline(); !got.Equal(end) {
			t.Errorf("%s: deadline %v, want %v", c.name, got, end)
		}
		s, effects := s.Next(end, Tick{})
		if s.Phase != c.phase || s.Lease.Addr.IsValid() || s.Probe.Addr.IsValid() {
			t.Errorf("%s: %+v", c.name, s)
		}
		if diff := cmp.Diff(c.effects, said(effects)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

// TestExpiryUnseen checks that a guest whose renewals can pass unseen keeps its address when the lease seems to have
// ended, but that only an ACK holds the port to it again. The port loses the address that the guest gives up.
func TestExpiryUnseen(t *testing.T) {
	for _, name := range []string{"open, probed", "bound"} {
		s, _ := situation(t, name)
		s.Unseen = true
		end := start().Add(time.Hour)
		s, _ = s.Next(end, Tick{})
		s, _ = s.Next(end.Add(time.Hour), arp("192.0.2.10"))
		if p := s.Published; p.State != open || p.Addr.Addr() != addr("192.0.2.10") || !p.Expires.IsZero() {
			t.Errorf("%s: published %+v", name, p)
		}
		if again, _ := s.Next(end.Add(time.Hour), Ack{Lease: leaseOf("192.0.2.10", end.Add(time.Hour))}); again.Phase != bound || again.Void {
			t.Errorf("%s: after an ACK: %+v", name, again)
		}
		s, _ = s.Next(end.Add(time.Hour), Release{addr("192.0.2.10")})
		if s, _ = s.Next(end.Add(time.Hour+voidLimit), Tick{}); s.Lease.Addr.IsValid() {
			t.Errorf("%s: after a RELEASE the port has %v", name, s.Lease.Addr)
		}
	}
}

// TestExpiryComesFirst checks that ARP doesn't confirm an address after its lease has ended.
func TestExpiryComesFirst(t *testing.T) {
	s, _ := situation(t, "open, probed")
	s, _ = s.Next(start().Add(time.Hour), arp("192.0.2.10"))
	if s.Phase != open || s.Lease.Addr.IsValid() {
		t.Errorf("%s %v", s.Phase, s.Lease.Addr)
	}
}

func TestInfiniteLease(t *testing.T) {
	lease := leaseOf("192.0.2.10", start())
	lease.Expires = time.Time{}
	s, now := after(NewState(start()), start(), Ack{Lease: lease})
	if got := s.Deadline(); !got.IsZero() {
		t.Errorf("deadline %v", got)
	}
	if s, _ = s.Next(now.Add(100*365*24*time.Hour), Tick{}); s.Phase != bound {
		t.Errorf("phase %s", s.Phase)
	}
}

// TestRefused checks that a port never gets an address that no guest can have, whoever grants it.
func TestRefused(t *testing.T) {
	with := func(prefix string, change func(*dhcp.Lease)) dhcp.Lease {
		l := leaseOf("192.0.2.10", start())
		l.Addr = netip.MustParsePrefix(prefix)
		if change != nil {
			change(&l)
		}
		return l
	}
	elsewhere := func(l *dhcp.Lease) { l.Gateway, l.Server = addr("192.0.2.254"), addr("192.0.2.253") }
	for _, c := range []struct {
		name  string
		lease dhcp.Lease
		role  string
	}{
		{"gateway", with("192.0.2.1/24", nil), "the gateway's address"},
		{"server", with("192.0.2.2/24", nil), "the DHCP server's address"},
		{"gateway that is known", with("192.0.2.1/24", elsewhere), "the gateway's address"},
		{"server that is known", with("192.0.2.2/24", elsewhere), "the DHCP server's address"},
		{"network", with("192.0.2.0/24", nil), "the subnet's network address"},
		{"broadcast", with("192.0.2.255/24", nil), "the subnet's broadcast address"},
		{"broadcast that is known", with("192.0.2.255/23", nil), "the subnet's broadcast address"},
		{"nobody", with("0.0.0.0/24", nil), "not a host address"},
		{"group", with("224.0.0.9/24", nil), "not a host address"},
		{"none", dhcp.Lease{}, "not a host address"},
	} {
		for _, e := range []Sighting{Ack{Lease: c.lease}, Probed{c.lease}} {
			s, now := situation(t, "open, probed")
			got, effects := s.Next(now, e)
			if got.Phase != open || got.Lease.Addr != s.Lease.Addr {
				t.Errorf("%s, %T: %s %v", c.name, e, got.Phase, got.Lease.Addr)
			}
			why := fmt.Sprintf("address %s from DHCP server %s is rejected: it is %s", c.lease.Addr.Addr(), c.lease.Server, c.role)
			if diff := cmp.Diff(Effects{Events: []Event{{true, ReasonAddressRefused, why}}}, effects); diff != "" {
				t.Errorf("%s, %T (-want +got):\n%s", c.name, e, diff)
			}
		}
	}
	for _, prefix := range []string{"192.0.2.0/31", "192.0.2.255/32", "192.0.2.255/22"} {
		s, _ := NewState(start()).Next(start(), Ack{Lease: with(prefix, nil)})
		if s.Phase != bound {
			t.Errorf("%s is refused", prefix)
		}
	}
}

func TestOldAckIsNoLease(t *testing.T) {
	s, _ := NewState(start()).Next(start().Add(time.Hour), Ack{Lease: leaseOf("192.0.2.10", start())})
	if s.Phase != open || s.Lease.Addr.IsValid() {
		t.Errorf("%s %v", s.Phase, s.Lease.Addr)
	}
}

// TestRenewal checks that a renewal changes only the expiry, even if the server leaves
// out mask and router, and that renewals are published only once in ten seconds.
func TestRenewal(t *testing.T) {
	s, t0 := after(NewState(start()), start(), Ack{Lease: leaseOf("192.0.2.10", start())})
	for i := range 9 {
		now := t0.Add(time.Duration(i+1) * time.Second)
		bare := leaseOf("192.0.2.10", now)
		bare.Addr, bare.Gateway = netip.PrefixFrom(bare.Addr.Addr(), 32), netip.Addr{}
		var effects Effects
		if s, effects = s.Next(now, Ack{Lease: bare}); len(said(effects)) > 0 {
			t.Errorf("second %d: %v", i, said(effects))
		}
	}
	due := t0.Add(expiryInterval)
	if got := s.Deadline(); !got.Equal(due) {
		t.Fatalf("deadline %v, want %v", got, due)
	}
	_, effects := s.Next(due, Tick{})
	want := Effects{Publish: &Publication{State: bound, Addr: netip.MustParsePrefix("192.0.2.10/24"), Gateway: addr("192.0.2.1"),
		Server: addr("192.0.2.2"), ClientID: "0102", Expires: t0.Add(9*time.Second + time.Hour)}}
	if diff := cmp.Diff(want, effects, compareAddrs, comparePrefixes); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestOpenForLong checks that a port that is open for too long is reported once, until it is opened again.
func TestOpenForLong(t *testing.T) {
	s := NewState(start())
	now := start()
	s, _ = s.Next(now.Add(time.Second), arp("198.51.100.7"))
	for range 2 {
		due := now.Add(openLimit)
		s, _ = s.Next(due.Add(-time.Second), Discover{}) // the port is open already
		if got := s.Deadline(); !got.Equal(due) {
			t.Fatalf("deadline %v, want %v", got, due)
		}
		var effects Effects
		s, effects = s.Next(due, Tick{})
		if !slices.Equal(said(effects), []string{ReasonPortOpen}) {
			t.Fatalf("effects %v", said(effects))
		}
		if message := effects.Events[0].Message; now == start() && !strings.Contains(message, "198.51.100.7") {
			t.Errorf("the claim is not in %q", message)
		}
		if s, effects = s.Next(due.Add(30*time.Minute), Discover{}); len(said(effects)) != 0 || s.Phase != open {
			t.Fatalf("again: %v, %s", said(effects), s.Phase)
		}
		now = due.Add(30 * time.Minute)
		s, _ = s.Next(now, Ack{Lease: leaseOf("192.0.2.10", now)})
		s, _ = s.Next(now, Discover{})
	}
}

// TestClaims checks that a new claim is reported within ten seconds, with at most
// one Event in that time, and that a claim that goes on is seldom reported again.
func TestClaims(t *testing.T) {
	s, t0 := situation(t, "bound")
	var at []time.Duration
	see := func(now time.Time, e Sighting) {
		var effects Effects
		s, effects = s.Next(now, e)
		for _, r := range said(effects) {
			if r != ReasonClaimDropped {
				t.Fatalf("effect %s", r)
			}
			at = append(at, now.Sub(t0))
		}
	}
	see(t0, arp("192.0.2.30"))
	for i := range 5 {
		see(t0.Add(time.Duration(i)*time.Second), arp("192.0.2.30"))
	}
	see(t0.Add(5*time.Second), arp("192.0.2.31"))
	due := s.Deadline()
	see(due, Tick{})
	for i := range 60 {
		see(due.Add(time.Duration(i)*time.Second), arp("192.0.2.31"))
	}
	see(due.Add(claimRepeat), arp("192.0.2.31"))
	want := []time.Duration{0, claimInterval, claimInterval + claimRepeat}
	if diff := cmp.Diff(want, at); diff != "" {
		t.Errorf("reports (-want +got):\n%s", diff)
	}
}

// TestFlapping checks that a port accepts only six new addresses a minute,
// reports the refusals once, and accepts a new address a minute later.
func TestFlapping(t *testing.T) {
	s := NewState(start())
	now := start()
	taken, reported := map[netip.Addr]bool{}, 0
	for i := range 100 {
		now = now.Add(590 * time.Millisecond)
		var effects Effects
		s, effects = s.Next(now, Ack{Lease: leaseOf(fmt.Sprintf("192.0.2.%d", 10+i), now)})
		taken[s.Lease.Addr.Addr()] = true
		for _, r := range said(effects) {
			if r == ReasonAddressRefused {
				reported++
			}
		}
	}
	if len(taken) != movesPerMinute || reported != 1 {
		t.Errorf("%d addresses taken, %d refusals reported", len(taken), reported)
	}
	s, _ = s.Next(now.Add(time.Minute), Ack{Lease: leaseOf("192.0.2.200", now)})
	if s.Lease.Addr.Addr() != addr("192.0.2.200") {
		t.Errorf("a minute later: %v", s.Lease.Addr)
	}
}

// TestWritesAreBounded checks that a guest that starts over all
// the time causes few writes, and that the final state is written.
func TestWritesAreBounded(t *testing.T) {
	s := NewState(start())
	now, writes := start(), 0
	for i := range 100 {
		now = now.Add(500 * time.Millisecond)
		e := Sighting(Discover{})
		if i%2 == 1 {
			e = Ack{Lease: leaseOf("192.0.2.10", now)}
		}
		var effects Effects
		s, effects = s.Next(now, e)
		writes += len(said(effects))
	}
	if writes > writesPerMinute {
		t.Errorf("%d writes", writes)
	}
	s, _ = s.Next(s.Deadline(), Tick{})
	if s.Published.State != bound || !s.Published.equal(s.Publication()) {
		t.Errorf("published %+v, is %+v", s.Published, s.Publication())
	}
}

// TestDeadline checks that a Tick at the deadline leaves nothing due,
// whatever was seen before, and that JSON keeps the whole state.
func TestDeadline(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		s, now := NewState(start()), start()
		s.Chooses, s.Unseen = seed%2 == 0, seed%4 > 1
		for range 200 {
			now = now.Add(time.Duration(r.IntN(30000)) * time.Millisecond)
			a := fmt.Sprintf("192.0.2.%d", r.IntN(5))
			lease := leaseOf(a, now)
			lease.Expires = now.Add(time.Duration(r.IntN(300)) * time.Second)
			seen := []Sighting{Discover{}, Nak{addr(a)}, Decline{addr(a)}, Release{addr(a)}, Ack{Lease: lease}, Ack{Lease: lease}, Probed{lease}, Learned{chosen(a)}, arp(a), arp(a), Tick{}}
			s, _ = s.Next(now, seen[r.IntN(len(seen))])
			if at := s.Deadline(); !at.IsZero() {
				if !at.After(now) {
					t.Fatalf("seed %d: deadline %v is not after %v: %+v", seed, at, now, s)
				}
				now = at
				if s, _ = s.Next(now, Tick{}); !s.Deadline().IsZero() && !s.Deadline().After(now) {
					t.Fatalf("seed %d: deadline %v after a tick at %v: %+v", seed, s.Deadline(), now, s)
				}
			}
			if has := s.Lease.Addr.IsValid(); s.Phase == bound && !(has && s.Confirmed) || s.Phase == lost && has {
				t.Fatalf("seed %d: %+v", seed, s)
			}
		}
		b, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		var back State
		if err := json.Unmarshal(b, &back); err != nil {
			t.Fatalf("seed %d: %v: %s", seed, err, b)
		}
		if diff := cmp.Diff(s, back, compareAddrs, comparePrefixes); diff != "" {
			t.Fatalf("seed %d: JSON (-want +got):\n%s", seed, diff)
		}
	}
}

// TestPublishedSource checks that the controller learns of an unknown address from which the guest's DHCP client sends.
func TestPublishedSource(t *testing.T) {
	x, y := addr("192.0.2.10"), addr("192.0.2.20")
	for _, c := range []struct {
		name, situation string
		seen            []Sighting
		want            netip.Addr
	}{
		{name: "renews its lease", situation: "open, probed", seen: []Sighting{Request{Addr: x, Source: x}}},
		{name: "takes another offer", situation: "open, probed", seen: []Sighting{Discover{}, Request{Addr: y}}},
		{name: "discovers from an old address", situation: "bound", seen: []Sighting{Discover{Source: y}}, want: y},
		{name: "renews a missed lease", situation: "bound", seen: []Sighting{Request{Addr: y, Source: y}}, want: y},
		{name: "has renewed it", situation: "bound", seen: []Sighting{Request{Addr: y, Source: y}, Ack{Lease: leaseOf(y.String(), start().Add(time.Hour))}}},
		{name: "may have renewed unseen", situation: "lost", want: x},
	} {
		s, now := situation(t, c.situation)
		s, _ = after(s, now, c.seen...)
		if got := s.Published.Source; got != c.want {
			t.Errorf("guest %s: source %v, want %v", c.name, got, c.want)
		}
	}
}

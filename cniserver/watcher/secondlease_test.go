// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// TestSecondLease checks when a port moves to the lease of a second client in the guest.
func TestSecondLease(t *testing.T) {
	const x, y = "192.0.2.10", "192.0.2.20"
	second := leaseOf(y, start().Add(10*time.Minute))
	second.ClientID = []byte{255, 1}
	for _, c := range []struct {
		name  string
		seen  []Sighting
		after time.Duration
		want  string
	}{
		{name: "keeps both", seen: []Sighting{SecondAddress{addr(y)}}, want: x},
		{name: "renews the second", seen: []Sighting{SecondAddress{addr(y)}, Request{Addr: addr(y)}, Ack{Lease: second}}, want: x},
		{name: "renews the first", seen: []Sighting{Ack{Lease: leaseOf(x, start().Add(time.Hour))}}, after: 90 * time.Minute, want: x},
		{name: "no longer has the first", seen: []Sighting{Abandoned{addr(x)}}, want: y},
		{name: "releases the first", seen: []Sighting{Release{addr(x)}}, want: y},
		{name: "declines the first", seen: []Sighting{Decline{addr(x)}}, want: y},
		{name: "is refused the first", seen: []Sighting{Nak{addr(x)}}, want: y},
		{name: "the first expires", after: time.Hour, want: y},
		{name: "has released the second", seen: []Sighting{SecondAddress{addr(y)}, Release{addr(y)}, Abandoned{addr(x)}}, want: x},
	} {
		s, now := situation(t, "open, started over")
		s, now = after(s, now, append([]Sighting{Ack{Lease: second}}, c.seen...)...)
		s, _ = s.Next(now.Add(c.after), Tick{})
		if s.Phase != bound || s.Lease.Addr.Addr() != addr(c.want) {
			t.Errorf("%s: port is %s with %s, want %s", c.name, s.Phase, s.Lease.Addr, c.want)
		}
	}
}

// TestNakToSecondClient checks that a guest keeps its address when a second client asks for it in vain.
func TestNakToSecondClient(t *testing.T) {
	g := newGame(t, dnsmasq, false)
	g.play([]move{
		{kind: dhcpv4.MessageTypeRequest, wanted: 10},
		{kind: dhcpv4.MessageTypeRequest, wanted: 10, id: 1},
		{kind: dhcpv4.MessageTypeRequest, wanted: 11, id: 1},
	})
	if s := g.state; s.Void || s.Lease.Addr.Addr() != modelAddr(10) || s.Second.Addr.Addr() != modelAddr(11) {
		t.Errorf("port has %s and second lease %s, void %v", s.Lease.Addr, s.Second.Addr, s.Void)
	}
}

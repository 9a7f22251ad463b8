// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"fmt"
	"testing"
	"time"
)

// TestPingResult reads what ping(8) prints, with numbers that start again at 0.
func TestPingResult(t *testing.T) {
	p, began := &Pings{}, time.Now()
	for i, n := range []int{65533, 65534, 1, 2, 5} {
		p.note(began.Add(time.Duration(i*i)*time.Second), fmt.Sprintf("1480 bytes from 10.1.0.1: icmp_seq=%d ttl=64 time=0.080 ms", n))
	}
	p.note(began, "1480 bytes from 10.1.0.1: icmp_seq=5 ttl=64 time=0.080 ms (DUP!)")
	p.note(began, "From 10.1.0.2 icmp_seq=6 Destination Host Unreachable")
	if r, err := p.result(); err != nil || r != (PingResult{Sent: 8, Lost: 4, Gap: 7 * time.Second}) {
		t.Errorf("%v, %v", r, err)
	}
	p.note(began, "1480 bytes from 10.1.0.1: icmp_seq=7 ttl=64 time=0.080 ms")
	if r, err := p.result(); err != nil || r.Sent != 2 || r.Lost != 1 {
		t.Errorf("then %v, %v", r, err)
	}
	for _, line := range []string{"From 10.1.0.1 icmp_seq=1 Frag needed and DF set (mtu = 1400)", "ping: local error: message too long, mtu=1400"} {
		p := &Pings{}
		if p.note(began, line); p.tooLong != line {
			t.Errorf("%q: %q", line, p.tooLong)
		}
	}
}

func TestOnlyStallsExcuseLostPings(t *testing.T) {
	began := time.Now()
	at := func(second int) time.Time { return began.Add(time.Duration(second) * time.Second) }
	for name, c := range map[string]struct {
		stalls             []period
		lost, lostInStalls int
	}{
		"no stall":                      {lost: 5},
		"a stall at another time":       {stalls: []period{{at(30), at(40)}}, lost: 5},
		"a stall in the first gap":      {stalls: []period{{at(1), at(19)}}, lost: 1, lostInStalls: 4},
		"a gap that outlasts its stall": {stalls: []period{{at(1), at(10)}}, lost: 5},
		"a gap that precedes its stall": {stalls: []period{{at(10), at(19)}}, lost: 5},
		"two stalls that fill the gap":  {stalls: []period{{at(11), at(19)}, {at(1), at(9)}}, lost: 1, lostInStalls: 4},
		"two stalls with time between":  {stalls: []period{{at(1), at(5)}, {at(15), at(19)}}, lost: 5},
	} {
		p := &Pings{control: &ControlStream{stalls: c.stalls}}
		// The answer to 4 overtakes that to 3.
		p.answers = []answer{{65534, at(0)}, {4, at(20)}, {3, at(20)}, {5, at(60)}, {7, at(61)}}
		if r, err := p.result(); err != nil || r.Lost != c.lost || r.LostInStalls != c.lostInStalls {
			t.Errorf("%s: %v, error %v; want %d lost, and %d in stalls", name, r, err, c.lost, c.lostInStalls)
		}
	}
}

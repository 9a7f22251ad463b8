// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func (n *node) wantTerm(when string, term int) {
	n.t.Helper()
	if got := n.entry.Stations; len(got) != 1 || got[0].Term != term {
		n.t.Fatalf("%s: the entry has %v, want a station in term %d", when, got, term)
	}
}

func TestStationWaitsForSilentHolder(t *testing.T) {
	n := newNode(t, 1)
	n.offer = podnet.Takeover{Addr: addrOf(1), Term: 1}
	n.ask(1)
	n.wait(20 * time.Second)
	n.wantTerm("while the holder answers", 0)
	n.wantEvents(1, podevent.StationRejected, "a pod has it")
	n.silent = []netip.Addr{addrOf(1)}
	n.checkErr = errors.New("no gateway")
	n.wait(20 * time.Second)
	n.wantTerm("while the node is cut off", 0)
	n.checkErr = nil
	n.wait(takeover.StandbyInterval)
	n.wantTerm("once the holder is silent", 1)
}

func TestHolderGetsTimeForItsLease(t *testing.T) {
	n := newNode(t, 1)
	n.offer = podnet.Takeover{Term: 1}
	n.ask(1)
	n.wait(holderLeaseWait - time.Second)
	n.wantTerm("at first", 0)
	n.wait(time.Second)
	n.wantTerm("later", 1)
}

func TestStationMovesBackAndForth(t *testing.T) {
	const times = 6
	n := newNode(t, 1)
	n.silent = []netip.Addr{addrOf(1)}
	n.offer.Addr = addrOf(1)
	for range times {
		n.offer.Term++
		n.start(1)
		n.wantBound("after the takeover", 1)
		n.offer.Term++
		n.write(n.record)
		n.wait(time.Second)
		n.wantBound("after another NIC's takeover")
	}
	n.wantReleases()
	n.wantEvents(times, podevent.StationRemoved, "has moved")
	n.wantEvents(0, podevent.StationRejected, "")
}

// TestTakeoversAreLimited checks that each takeover counts as a new station.
func TestTakeoversAreLimited(t *testing.T) {
	n := newNode(t, 1)
	n.silent = []netip.Addr{addrOf(1)}
	n.offer.Addr = addrOf(1)
	takeovers := 0
	for range 59 {
		n.offer.Term++
		n.start(1)
		takeovers += len(n.entry.Stations)
		n.offer.Term++
		n.write(n.record)
		n.wait(time.Second)
	}
	if want := baseChecks + checksPerStation; takeovers != want {
		t.Errorf("the station has moved here %d times within a minute, want %d", takeovers, want)
	}
	n.wantEvents(1, podevent.StationRejected, "which is the limit")
}

func TestFirstRequestIsSentUntilItLeaves(t *testing.T) {
	for dropped, want := range map[int]int{0: 1, 3: 4, 100: maxResends} {
		n := newNode(t, 1)
		n.dropped = dropped
		n.ask(1)
		if n.resent != want {
			t.Errorf("if OVN drops %d requests, %d are sent, want %d", dropped, n.resent, want)
		}
	}
}

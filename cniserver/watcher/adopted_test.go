// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestAdoptedAddressBindsPortWithoutLease(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lease := dhcp.Lease{Addr: netip.MustParsePrefix("192.0.2.100/24"), Server: addr("192.0.2.1"), Expires: now.Add(time.Hour)}
	s, _ := NewState(now).Next(now, Probed{Lease: lease})
	step := func(seen Sighting, want Publication) Effects {
		t.Helper()
		var effects Effects
		s, effects = s.Next(now, seen)
		if got := s.Publication(); got.State != want.State || got.Addr != want.Addr {
			t.Fatalf("after %T the port is %s with %s, want %s with %s", seen, got.State, got.Addr, want.State, want.Addr)
		}
		return effects
	}
	bound, open := Publication{State: podnet.StateBound}, Publication{State: podnet.StateOpen}

	if unused := step(Adopted{Has: true}, bound).Unused; unused == nil || unused.Addr != lease.Addr {
		t.Errorf("the unused lease is %v, want %s", unused, lease.Addr)
	}
	if at := s.Deadline(); !at.IsZero() {
		t.Errorf("a port without a lease has the deadline %v", at)
	}

	step(Discover{}, open)
	now = s.Deadline() // no server answers
	step(Tick{}, bound)

	step(Discover{}, open)
	step(Ack{Lease: lease}, Publication{State: podnet.StateBound, Addr: lease.Addr})
	now = lease.Expires
	if events := step(Tick{}, bound).Events; len(events) != 1 || events[0].Reason != ReasonLeaseLost {
		t.Errorf("the end of the lease causes the Events %v", events)
	}

	step(Adopted{Has: false}, open)
}

func TestStaticGuestWithoutOpenRangeIsToldTheRemedy(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	s := NewState(now)
	s.StaticOnly = true
	s, _ = s.Next(now, arp("192.0.2.20"))
	_, effects := s.Next(now.Add(openLimit), Tick{})
	namesBoth := func(e Event) bool {
		return strings.Contains(e.Message, "192.0.2.20") && strings.Contains(e.Message, "NetworkGrant with adoption")
	}
	if !slices.ContainsFunc(effects.Events, namesBoth) {
		t.Errorf("no Event names the address and the remedy: %v", effects.Events)
	}
}

func TestMigratedGuestWithAdoptedAddressGetsFirstLease(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	s := Migrated(now, podnet.StateBound, dhcp.Lease{})
	s.HasAdopted = true
	lease := dhcp.Lease{Addr: netip.MustParsePrefix("192.0.2.100/24"), Server: addr("192.0.2.1"), Expires: now.Add(time.Hour)}
	s, _ = s.Next(now, Ack{Lease: lease})
	if s.Lease.Addr != lease.Addr {
		t.Errorf("the port has %s, and the second lease %s", s.Lease.Addr, s.Second.Addr)
	}
}

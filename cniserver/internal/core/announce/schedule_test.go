// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package announce

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
)

const nicMAC, stationMAC = "02:00:00:00:00:01", "02:00:00:00:00:02"

func scheduleOf(old schedule, now time.Time, addrs ...portaddr.Address) schedule {
	var a state.Attachment
	a.MAC = nicMAC
	return old.withAddresses(now, a, addrs)
}

func confirmed(mac, prefix string, source portaddr.Source) portaddr.Address {
	return portaddr.Address{Prefix: netip.MustParsePrefix(prefix), MAC: mac, Source: source, Phase: portaddr.Confirmed}
}

func TestWhichAddressesAreAnnouncedWhen(t *testing.T) {
	now := time.Now()
	station := confirmed(stationMAC, "192.0.2.10/24", portaddr.Lease)
	adopted := confirmed(nicMAC, "192.0.2.11/24", portaddr.Adopted)
	offered := confirmed(nicMAC, "192.0.2.12/24", portaddr.Lease)
	offered.Phase = portaddr.Unconfirmed
	pending := scheduleOf(nil, now, station, adopted, offered,
		confirmed(nicMAC, "192.0.2.13/32", portaddr.Virtual),
		confirmed(nicMAC, "fe80::9/64", portaddr.DynamicIPv6),
		confirmed(nicMAC, "2001:db8::ff:fe00:1/64", portaddr.DynamicIPv6)).pending()
	if len(pending) != 2 || pending[0].Address != adopted || pending[1].Address != station {
		t.Fatalf("got %+v, want the adopted address and then the station's", pending)
	}
	if pending[0].due.After(now) || pending[1].due.Sub(now) != declineTime {
		t.Errorf("got %+v, want only the station's lease to wait for a DECLINE", pending)
	}
}

func TestMovedStationIsAnnouncedAtOnce(t *testing.T) {
	now := time.Now()
	var a state.Attachment
	a.Stations = []state.Station{{MAC: stationMAC, Term: 1}}
	pending := schedule{}.withAddresses(now, a, portaddr.List{confirmed(stationMAC, "192.0.2.10/24", portaddr.Lease)}).pending()
	if len(pending) != 1 || pending[0].due.After(now) {
		t.Errorf("got %+v, want one announcement that is due", pending)
	}
}

func TestAddressIsAnnouncedAgainWhenItComesBack(t *testing.T) {
	now := time.Now()
	addr := confirmed(nicMAC, "192.0.2.11/24", portaddr.Adopted)
	s := scheduleOf(nil, now, addr)
	s.record(s.pending()[0].finished())
	if pending := scheduleOf(s, now, addr).pending(); len(pending) != 0 {
		t.Errorf("an address that has stayed is announced again: %+v", pending)
	}
	if pending := scheduleOf(scheduleOf(s, now), now, addr).pending(); len(pending) != 1 {
		t.Errorf("an address that has come back has the announcements %+v, want one", pending)
	}
}

func TestLeaseIsAnnouncedAfterEachConfirmation(t *testing.T) {
	bound := confirmed(stationMAC, "192.0.2.10/24", portaddr.Lease)
	open := bound
	open.Phase = portaddr.Unconfirmed
	var s schedule
	now := time.Now()
	for range 2 {
		s = scheduleOf(s, now, open)
		now = now.Add(time.Minute)
		s = scheduleOf(s, now, bound)
		pending := s.pending()
		if len(pending) != 1 || pending[0].due.Sub(now) != declineTime {
			t.Fatalf("got %+v, want one announcement %v after %v", pending, declineTime, now)
		}
		s.record(pending[0].finished())
	}
}

func TestAnnouncementIsRepeatedUnlessTooLate(t *testing.T) {
	now := time.Now()
	addr := confirmed(nicMAC, "192.0.2.11/24", portaddr.Static)
	s := scheduleOf(nil, now, addr)
	s.record(s.pending()[0].sent(now))
	pending := scheduleOf(s, now, addr).pending()
	if len(pending) != 1 || !pending[0].isRepetition() || pending[0].due.Sub(now) != 2*time.Second {
		t.Errorf("got %+v, want a repetition two seconds after %v", pending, now)
	}
	if pending := scheduleOf(s, now.Add(time.Minute), addr).pending(); len(pending) != 0 {
		t.Errorf("a repetition is still pending after a minute: %+v", pending)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestPostponed checks that a duplicate address is still reported if changes have to wait when it is found.
func TestPostponed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		checks := reconcile.New(cnitest.NewStore(t), log)
		i := NewTracker(nil, nil, nil, nil, nil, nil, checks, log)
		checks.Register(i.Checks()...)
		go checks.Run(t.Context())
		a := state.Attachment{ContainerID: "c", IfName: "net1", OnNetwork: state.OnNetwork{MAC: "02:00:00:00:00:05"}, Addressing: state.Addressing{IPv6: &state.IPv6{Mode: podnet.IPv6SLAAC}}}
		look := func(n int) (now *state.IPv6, news bool) {
			now = &state.IPv6{Mode: podnet.IPv6SLAAC, Addrs: []netip.Prefix{netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 15: byte(n)}), 64)}}
			if news = i.shouldPublish(a, now); news {
				a.IPv6 = now
			}
			return now, news
		}
		n := 1
		for ; ; n++ {
			if _, news := look(n); !news {
				break
			}
		}
		duplicate, other := netip.MustParseAddr("2001:db8::ff:fe00:5"), netip.MustParseAddr("2001:db8::6")
		i.onAddressEvent(a.Key(), duplicate)
		i.onAddressEvent(a.Key(), other) // added by somebody in the pod, so it doesn't count
		if _, news := look(n); news || n > 2*changesAtOnce {
			t.Fatalf("%d changes are told at once", n)
		}
		time.Sleep(changeInterval)
		if now, news := look(n); !news || !slices.Equal(now.Duplicates, []netip.Addr{duplicate}) {
			t.Errorf("told %v, %+v", news, now)
		}
		if left := i.podStateOf(a.Key()).duplicates; len(left) > 0 {
			t.Errorf("%v would be told again", left)
		}
	})
}

// TestRenumbered checks which prefixes on a pod's link are news for the keeper of its lease.
func TestRenumbered(t *testing.T) {
	a, b := netip.MustParsePrefix("2001:db8:1::/64"), netip.MustParsePrefix("2001:db8:2::/64")
	for _, leased := range []bool{false, true} {
		i := NewTracker(nil, nil, nil, nil, nil, nil, nil, slog.New(slog.DiscardHandler))
		for n, step := range []struct {
			now  []netip.Prefix
			want bool
		}{
			{nil, false},
			{[]netip.Prefix{a}, !leased}, // a lease may be older than the daemon
			{nil, false},                 // the interface is down
			{[]netip.Prefix{a}, false},
			{[]netip.Prefix{a, b}, true},
			{[]netip.Prefix{b}, true},
		} {
			if got := i.updateLinkPrefixes("key", step.now, leased); got != step.want {
				t.Errorf("step %d, leased %v: %v", n, leased, got)
			}
		}
	}
}

// TestChangingPrefixes checks how often a host's advertisements can change an attachment's record, and so its filters.
func TestChangingPrefixes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, records := slog.New(slog.DiscardHandler), cnitest.NewStore(t)
		checks := reconcile.New(cnitest.NewStore(t), log)
		tracker := NewTracker(records, nil, nil, nil, nil, nil, checks, log)
		checks.Register(tracker.Checks()...)
		go checks.Run(t.Context())
		a := state.Attachment{ContainerID: "c", IfName: "net1"}
		changes := 0
		advertise := func(n int, lifetime time.Duration) (isRecorded bool) {
			prefix := netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 7: byte(n)}), 64)
			tracker.prefixes.noteAdvertised(a.Segment(), time.Now(), []validPrefix{{prefix, lifetime}})
			before := a.AdvertisedPrefixes
			if a = tracker.followPrefixes(a); !slices.Equal(before, a.AdvertisedPrefixes) {
				changes++
			}
			return slices.Contains(a.AdvertisedPrefixes, prefix)
		}
		if !advertise(0, time.Hour) {
			t.Error("the first prefix has to wait")
		}
		for range 50 {
			advertise(1, time.Hour)
			advertise(1, 0)
		}
		if !advertise(2, time.Hour) {
			t.Error("a new prefix has to wait, because a host toggles another")
		}
		for n := range 50 {
			advertise(3+n, time.Hour)
		}
		if changes > changesAtOnce {
			t.Errorf("the record has changed %d times, want at most %d", changes, changesAtOnce)
		}
		time.Sleep(changeInterval)
		if !advertise(52, time.Hour) {
			t.Error("a postponed prefix isn't recorded")
		}
		time.Sleep(changesAtOnce * changeInterval)
		if advertise(52, 0) {
			t.Error("a withdrawn prefix stays")
		}
	})
}

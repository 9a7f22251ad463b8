// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ifconfig

import (
	"math"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestLifetime(t *testing.T) {
	now := time.Now()
	for left, want := range map[time.Duration]int{
		-time.Hour: 1, 0: 1, 1001 * time.Millisecond: 2, time.Hour: 3600, math.MaxUint32 * time.Second: math.MaxInt32,
	} {
		if got := lifetime(now, now.Add(left)); got != want {
			t.Errorf("with %v left, the lifetime is %d, want %d", left, got, want)
		}
	}
	if got := lifetime(now, time.Time{}); got != 0 {
		t.Errorf("an address without an end has the lifetime %d", got)
	}
}

func TestHasLifetime(t *testing.T) {
	permanent, expiring := netlink.Addr{Flags: unix.IFA_F_PERMANENT}, netlink.Addr{ValidLft: 60}
	for _, c := range []struct {
		listed  netlink.Addr
		seconds int
		want    bool
	}{
		{permanent, 0, true}, {permanent, 60, false},
		{expiring, 0, false}, {expiring, 58, false}, {expiring, 59, true}, {expiring, 60, true}, {expiring, 61, false},
	} {
		if got := hasLifetime(c.listed, c.seconds); got != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestPauseBetweenSaves(t *testing.T) {
	start := time.Now()
	for age, want := range map[time.Duration]time.Duration{
		0: shortestPause, time.Minute: time.Minute, 20 * time.Minute: longestPause,
		58 * time.Minute: time.Minute, time.Hour - time.Millisecond: shortestPause, time.Hour: longestPause,
	} {
		if got := PauseBetweenSaves(start.Add(age), start, start.Add(time.Hour)); got != want {
			t.Errorf("at the age of %v, the pause is %v, want %v", age, got, want)
		}
	}
	if got := PauseBetweenSaves(start, start, time.Time{}); got != longestPause {
		t.Errorf("for an infinite lease, the pause is %v", got)
	}
}

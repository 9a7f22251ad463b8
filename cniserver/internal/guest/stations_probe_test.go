// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/stations"
)

func TestPausedGuestLosesNoStation(t *testing.T) {
	first, second, own := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	both := []netip.Addr{first, second}
	for name, c := range map[string]struct {
		guestRuns bool
		// pausedFor is the number of rounds in which nothing answers.
		pausedFor       int
		answering, want []netip.Addr
	}{
		"paused":                       {pausedFor: 3},
		"resumed during the probe":     {pausedFor: 1, answering: []netip.Addr{first, second, own}},
		"another station answers":      {answering: []netip.Addr{first}, want: []netip.Addr{second}},
		"the guest answers":            {answering: []netip.Addr{own}, want: both},
		"the guest has just sent DHCP": {guestRuns: true, want: both},
	} {
		round := 0
		ask := func(addrs []netip.Addr) ([]netip.Addr, error) {
			round++
			answers := func(a netip.Addr) bool { return round > c.pausedFor && slices.Contains(c.answering, a) }
			return slices.DeleteFunc(slices.Clone(addrs), answers), nil
		}
		got, err := findSilentStations(stations.Probe{Addrs: both, Witnesses: []netip.Addr{own}, GuestRuns: c.guestRuns}, ask)
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: silent are %v with the error %v, want %v", name, got, err, c.want)
		}
	}
}

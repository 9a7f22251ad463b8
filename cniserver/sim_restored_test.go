// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
)

// These tests are about servers that have lost some of what they knew.

// TestRestoredServerIgnoresMostGuests has a server that returns with 5 of 20 reservations, and answers no other client, not even
// the node's tests.
func TestRestoredServerIgnoresMostGuests(t *testing.T) {
	const guests, known = 20, 5
	addPlain := func(s *simulation) { s.addGuest() }
	addAnswered := func(s *simulation) { s.addAnsweredGuest() }
	for name, test := range map[string]struct {
		add               func(*simulation)
		leaseTime, outage time.Duration
	}{
		"overdue":               {addPlain, simLeaseTime, 2 * simLeaseTime},
		"answered, overdue":     {addAnswered, simLeaseTime, 2 * simLeaseTime},
		"answered, not expired": {addAnswered, time.Hour, 35 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, simnet.Noise{}, func(s *simulation) {
				s.DHCP.SetLeaseTime(test.leaseTime)
				for range guests {
					test.add(s)
					s.waitUpTo(3 * time.Second)
				}
				s.DHCP.SetPaused(true)
				time.Sleep(test.outage)
				s.takeBroadcasts()
				time.Sleep(5 * time.Minute)
				sent := s.takeBroadcasts()
				if sent > 5*25 {
					s.t.Errorf("the node has sent %d broadcasts in five minutes of the outage, want at most 25 a minute", sent)
				}
				s.waitUpTo(time.Minute)

				for _, w := range s.workloads[:guests-known] {
					s.DHCP.Reserve(w.MAC, netip.Addr{})
				}
				s.DHCP.RemovePool()
				s.DHCP.LoseLeases()
				s.DHCP.SetPaused(false)
				returned := time.Now()
				s.within(2*time.Minute, "renewing the known guests' leases", func() bool {
					return !slices.ContainsFunc(s.workloads[guests-known:], func(w *simWorkload) bool { return !s.DHCP.HasLease(w.MAC) })
				})
				s.t.Logf("%d broadcasts in five minutes of the outage; leases within %v of its end", sent, time.Since(returned))
			})
		})
	}
}

// TestForgottenLeaseOutweighsOtherHost has a server that rejects the renewal of a forgotten lease, but would grant it again. Another
// host that uses the address without a lease must not make the guest lose it.
func TestForgottenLeaseOutweighsOtherHost(t *testing.T) {
	h := historyOf([]clientKind{deafGuest})
	h.policy.NeedsLease = true
	h.then(t, func(j *judge, guest *client) {
		held := guest.Addr()
		j.AddHost(j.NewMAC(), held)
		j.dhcp.ForgetLeases()
		guest.Renew()
		j.elapse(time.Minute)
		if !guest.mayUse(held) || !j.dhcp.Backs(guest.mac, held) {
			j.t.Errorf("the guest has lost %s, and its entry reports %v", held, j.reasonsOf(guest))
		}
	})
}

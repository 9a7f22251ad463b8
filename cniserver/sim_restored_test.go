// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
)

// These tests are about servers that have lost some of what they knew.

// TestRestoredServerIgnoresMostGuests has a server that returns with one of 16 reservations, and answers no other client, not even
// the node's tests.
func TestRestoredServerIgnoresMostGuests(t *testing.T) {
	const guests = 16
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
			simulate(t, 2, simnet.Noise{}, func(s *simulation) {
				s.DHCP.SetLeaseTime(test.leaseTime)
				for range guests {
					test.add(s)
					s.waitUpTo(3 * time.Second)
				}
				s.DHCP.SetPaused(true)
				time.Sleep(test.outage)
				s.takeBroadcasts()
				time.Sleep(5 * time.Minute)
				if sent := s.takeBroadcasts(); sent > 5*25 {
					s.t.Errorf("the node has sent %d broadcasts in five minutes of the outage, want at most 25 a minute", sent)
				}
				s.waitUpTo(time.Minute)

				known := s.workloads[guests-1]
				for _, w := range s.workloads[:guests-1] {
					s.DHCP.Reserve(w.MAC, netip.Addr{})
				}
				s.DHCP.RemovePool()
				s.DHCP.LoseLeases()
				s.DHCP.SetPaused(false)
				s.within(2*time.Minute, "renewing the known guest's lease", func() bool { return s.DHCP.HasLease(known.MAC) })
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestSilentGuestIsNotReachable has each of the occasions on which the node notices that a guest answers nothing.
func TestSilentGuestIsNotReachable(t *testing.T) {
	for name, test := range map[string]struct {
		leaseTime        time.Duration
		hasPod, isCalled bool
		limit            time.Duration
	}{
		"the probes use its address": {leaseTime: 12 * time.Hour, limit: 2 * time.Minute},
		"the node renews its lease":  {leaseTime: 4 * time.Minute, hasPod: true, limit: 6 * time.Minute},
		"a host asks for it":         {leaseTime: 12 * time.Hour, hasPod: true, isCalled: true, limit: 2 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 2, simnet.Noise{}, func(s *simulation) {
				s.DHCP.SetLeaseTime(test.leaseTime)
				if test.hasPod {
					s.addPod()
				}
				w := s.addGuest()
				listed := func() status.Attachment {
					return status.Of(s.podOf(w), func(string) bool { return true }, status.Problems{})[0]
				}
				isReachable := func() bool { return listed().Reachability == status.Reachable && len(listed().Problems) == 0 }
				isNoted := func() bool {
					a := listed()
					return a.Reachability == status.ReachabilityUnknown && len(a.Problems) == 1 && a.Problems[0].Reason == podevent.GuestSilent && a.Works()
				}
				s.within(time.Minute, "the verdict of a guest that answers", isReachable)
				time.Sleep(10 * time.Minute)
				if !isReachable() {
					s.t.Fatalf("a guest that answers is listed as %+v", listed())
				}

				w.SetPaused(true)
				if test.isCalled {
					s.Gateway.ForgetNeighbors()
					s.Gateway.Ping(w.Addr())
				}
				s.within(test.limit, "the note", isNoted)
				s.stopDaemon()
				s.startDaemon()
				time.Sleep(20 * time.Second)
				if !isNoted() {
					s.t.Fatalf("after a restart, the guest is listed as %+v", listed())
				}

				w.SetPaused(false)
				s.within(time.Minute, "the end of the note", isReachable)
			})
		})
	}
}

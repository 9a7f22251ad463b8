// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These tests check "Leases" in docs/reference/diagnostics.md.

func leaseProblemsIn(pod *corev1.Pod) string {
	var reasons []string
	for _, p := range entryproblem.Node.Read(pod.Annotations[podnet.Annotation])[simNADKey].Problems {
		if !leaserules.IsAboutDHCPClient(p) {
			continue
		}
		if p.Advisory {
			p.Reason = "note:" + p.Reason
		}
		reasons = append(reasons, p.Reason)
	}
	return strings.Join(reasons, " ")
}

func (s *simulation) leaseProblemsOf(w *simWorkload) string { return leaseProblemsIn(s.podOf(w)) }

func (s *simulation) awaitLeaseProblems(w *simWorkload, limit time.Duration, want string) {
	s.t.Helper()
	s.within(limit, "an entry with the problems ["+want+"]", func() bool { return s.leaseProblemsOf(w) == want })
}

// checkLeaseProblemsWere checks all versions of an entry.
func (s *simulation) checkLeaseProblemsWere(w *simWorkload, want ...string) {
	s.t.Helper()
	var got []string
	for _, pod := range s.api.Versions(w.record.Pod) {
		got = append(got, leaseProblemsIn(pod))
	}
	if got = slices.Compact(got); !slices.Equal(got, want) {
		s.t.Errorf("the entry has had the problems %q, want %q", got, want)
	}
}

func (s *simulation) addUnleasedGuest() *simWorkload {
	return s.attach(func(a *state.Attachment) {
		a.VM = a.Pod
		a.Discovered = &dhcp.Lease{HardwareAddr: a.HardwareAddr()}
		a.Watched = &state.GuestPort{State: watcher.Migrated(time.Now(), podnet.StateOpen, *a.Discovered)}
	})
}

func (u leaseUser) renew(times int) {
	for range times {
		u.host.SendDHCP(dhcpv4.MessageTypeRequest, u.host.Addr())
		time.Sleep(10 * time.Second)
	}
}

func TestUnansweredRenewalsAreReported(t *testing.T) {
	simulateGuestAndStation(t, "stopped server", func(u leaseUser) {
		u.DHCP.SetPaused(true)
		u.renew(1)
		time.Sleep(time.Minute)
		u.checkLeaseProblemsWere(u.vm, "")
		u.renew(1)
		u.awaitLeaseProblems(u.vm, 10*time.Second, podevent.DHCPRenewalUnanswered)
		u.restartDaemon()
		time.Sleep(time.Minute)
		u.DHCP.SetPaused(false)
		u.renew(3)
		u.awaitLeaseProblems(u.vm, 10*time.Second, "")
	})
	simulateLeaseUser(t, false, func(u leaseUser) { // Only the node renews.
		u.DHCP.SetPaused(true)
		time.Sleep(simLeaseTime + time.Minute)
		u.checkLeaseProblemsWere(u.vm, "", podevent.DHCPRenewalUnanswered, podevent.DHCPLeaseOverdue)
	})
	simulateGuestAndStation(t, "only rebinding works", func(u leaseUser) {
		for range 2 {
			u.DHCP.Ignore(u.host.MAC)
			u.renew(4)
			u.DHCP.Ignore(nil)
			for acks := len(u.DHCP.Acks(u.host.MAC)); acks == len(u.DHCP.Acks(u.host.MAC)); {
				time.Sleep(10 * time.Second)
			}
			time.Sleep(20 * time.Second)
		}
		u.checkLeaseProblemsWere(u.vm, "", "note:"+podevent.DHCPRenewalUnanswered, "")
	})
}

func TestLostLeaseLastsUntilTheNext(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.DHCP.SetPaused(true)
		u.renew(2)
		u.awaitLeaseProblems(u.vm, 10*time.Second, podevent.DHCPRenewalUnanswered)
		u.restartDaemon()
		time.Sleep(time.Until(u.entryOf(u.vm).DHCP.Expires) - time.Second)
		u.host.SetPaused(true)
		u.vm.port.AddHost(u.host.MAC).StartDHCP() // The guest's client removes the address, and starts over.
		u.awaitLeaseProblems(u.vm, 30*time.Second, podevent.DHCPLeaseLost)
		u.restartDaemon()
		time.Sleep(10 * time.Minute)
		versions := u.api.Versions(u.vm.record.Pod)
		first := slices.IndexFunc(versions, func(pod *corev1.Pod) bool { return leaseProblemsIn(pod) != "" })
		for _, pod := range versions[first:] {
			if got := leaseProblemsIn(pod); got == "" || strings.Contains(got, "note:") {
				u.t.Errorf("during the outage, the entry has had the problems %q", got)
			}
		}
		if got := u.leaseProblemsOf(u.vm); got != podevent.DHCPLeaseLost || u.entryOf(u.vm).DHCP.State != podnet.StateOpen {
			u.t.Errorf("got %q with %+v, want a lost lease on an open port", got, u.entryOf(u.vm).DHCP)
		}
		u.DHCP.SetPaused(false)
		u.awaitLeaseProblems(u.vm, 30*time.Second, "")
	})
}

func TestOnlyGuestsThatTryLackAnAddress(t *testing.T) {
	simulate(t, 1, usualNoise, func(s *simulation) {
		idle, asking, static := s.addUnleasedGuest(), s.addUnleasedGuest(), s.addUnleasedGuest()
		s.DHCP.Ignore(asking.MAC)
		asking.StartDHCP()
		static.AddAddr(s.NewAddr())
		time.Sleep(2 * time.Second)
		static.Ping(s.Gateway.Addr())
		s.awaitLeaseProblems(asking, 40*time.Second, podevent.DHCPNoLease)
		time.Sleep(time.Minute)
		s.stopDaemon()
		s.startDaemon()
		time.Sleep(10 * time.Minute)
		s.DHCP.Ignore(nil)
		time.Sleep(time.Minute)
		s.checkLeaseProblemsWere(idle, "")
		s.checkLeaseProblemsWere(asking, "", podevent.DHCPNoLease, "")
		s.checkLeaseProblemsWere(static, "", podevent.PortSecurityDropped)
	})
}

func TestServerOutageIsWrittenAtABoundedRate(t *testing.T) {
	const guests = 40
	simulate(t, 1, usualNoise, func(s *simulation) {
		for range guests {
			s.addGuest()
		}
		s.DHCP.SetPaused(true)
		reported := 0
		for second := range 30 {
			before := reported
			reported = 0
			for _, w := range s.workloads {
				if second < 2 {
					w.SendDHCP(dhcpv4.MessageTypeRequest, w.Addr())
				}
				if s.leaseProblemsOf(w) == podevent.DHCPRenewalUnanswered {
					reported++
				}
			}
			if reported-before > int((time.Second+3*usualNoise.APIDelay)/podapi.ShortestGap) {
				s.t.Errorf("%d entries were written in one second", reported-before)
			}
			time.Sleep(time.Second + usualNoise.FrameDelay)
		}
		if reported != guests {
			s.t.Errorf("%d of %d entries have the problem", reported, guests)
		}
	})
}

func TestHiccupDoesNotHideTheNextOutage(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.DHCP.SetPaused(true)
		u.renew(3)
		u.DHCP.SetPaused(false)
		for acks := len(u.DHCP.Acks(u.host.MAC)); acks == len(u.DHCP.Acks(u.host.MAC)); {
			u.renew(1)
		}
		u.awaitLeaseProblems(u.vm, 10*time.Second, "")
		u.DHCP.SetPaused(true)
		u.renew(2)
		u.awaitLeaseProblems(u.vm, 10*time.Second, podevent.DHCPRenewalUnanswered)
	})
}

func TestServerIsTestedLessAndLess(t *testing.T) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		w := s.addGuest()
		s.DHCP.Ignore(w.MAC)
		leaseUser{simulation: s, host: w.Host}.renew(2)
		s.node.TakeFrames()
		time.Sleep(30 * time.Minute)
		tests := slices.DeleteFunc(s.node.TakeFrames(), func(f simnet.Frame) bool {
			d, ok := ether.ParseDatagram(f.Bytes)
			return !ok || d.To != dhcpv4.ServerPort
		})
		if len(tests) == 0 || len(tests) > 7 {
			s.t.Errorf("the node has sent %d requests in half an hour, want 1 to 7", len(tests))
		}
	})
}

func TestStationThatAsksInVainIsAnOutage(t *testing.T) {
	simulateLeaseUser(t, true, func(u leaseUser) {
		u.DHCP.Ignore(u.host.MAC)
		u.host.SetPaused(true)
		u.vm.port.AddHost(u.host.MAC).StartDHCP()
		u.awaitLeaseProblems(u.vm, time.Minute, podevent.DHCPNoLease)
	})
}

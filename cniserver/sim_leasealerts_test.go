// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These tests check that the problems in "Leases" of docs/reference/diagnostics.md neither begin without a fault nor outlive it.

// longLeaseTime is long enough to tell the node's intervals from the timers of the lease.
const longLeaseTime = 2 * time.Hour

// useRelayedServer gives the client a long lease from a server behind a relay, which ignores the node's test.
func (u leaseUser) useRelayedServer() {
	u.DHCP.PretendRelay(netip.MustParseAddr("198.51.100.67"))
	u.DHCP.SetLeaseTime(longLeaseTime)
	u.setFirewall(true)
	if u.host != u.vm.Host {
		u.within(time.Minute, "a long lease for the station's guest", func() bool {
			u.vm.SendDHCP(dhcpv4.MessageTypeRequest, u.vm.Addr())
			return time.Until(u.entryOf(u.vm).DHCP.Expires) > simLeaseTime
		})
	}
	u.untilGranted(u.broadcastRequest)
}

// setFirewall drops the node's tests of the server, and perhaps all requests that are not broadcast.
func (u leaseUser) setFirewall(passesUnicast bool) {
	u.node.Drop(func(f simnet.Frame) bool {
		d, ok := ether.ParseDatagram(f.Bytes)
		if !ok || d.To != dhcpv4.ServerPort {
			return false
		}
		m, err := dhcpv4.FromBytes(d.Payload)
		isTest := err != nil || !bytes.Equal(m.ClientHWAddr, u.host.MAC) && !bytes.Equal(m.ClientHWAddr, u.vm.MAC)
		return isTest || !passesUnicast && !bytes.Equal(f.Bytes[:6], ether.Broadcast())
	})
}

func (u leaseUser) broadcastRequest() { u.host.SendDHCP(dhcpv4.MessageTypeRequest, u.host.Addr()) }
func (u leaseUser) unicastRequest()   { u.host.SendRenewal(u.DHCP) }

// untilGranted repeats a request until the entry shows its answer, since frames get lost.
func (u leaseUser) untilGranted(request func()) {
	u.t.Helper()
	for range 5 {
		before := u.leaseEnd()
		request()
		time.Sleep(30 * time.Second)
		if u.leaseEnd().After(before) {
			return
		}
	}
	u.t.Fatal("the server doesn't answer the client")
}

func (u leaseUser) leaseEnd() time.Time {
	e := u.entryOf(u.vm)
	if len(e.Stations) > 0 {
		return e.Stations[0].Expires
	}
	return e.DHCP.Expires
}

// renewTwice is what a client does at T1 if it gets no answer.
func (u leaseUser) renewTwice() {
	u.unicastRequest()
	time.Sleep(time.Minute)
	u.unicastRequest()
}

func (u leaseUser) checkNoRiskSince(version int) {
	u.t.Helper()
	for _, pod := range u.api.Versions(u.vm.record.Pod)[version:] {
		if got := leaseProblemsIn(pod); got != "" && !strings.HasPrefix(got, "note:") {
			u.t.Fatalf("the entry has had the problems %q", got)
		}
	}
}

func TestAnsweredBroadcastSaysNothingAboutUnicast(t *testing.T) {
	simulateGuestAndStation(t, "rebinds after the node", func(u leaseUser) {
		u.useRelayedServer()
		u.setFirewall(false)
		for range 2 {
			t2 := u.leaseEnd().Add(-longLeaseTime / 8)
			time.Sleep(longLeaseTime / 2)
			u.renewTwice()
			time.Sleep(time.Until(t2) + time.Minute)
			u.untilGranted(u.broadcastRequest)
		}
		if u.host == u.vm.Host { // The test of the server renews the only lease there is.
			u.checkLeaseProblemsWere(u.vm, "")
			return
		}
		u.checkLeaseProblemsWere(u.vm, "", "note:"+podevent.DHCPRenewalUnanswered, "")
	})
	simulateGuestAndStation(t, "reboots", func(u leaseUser) {
		u.useRelayedServer()
		u.setFirewall(false)
		u.untilGranted(u.broadcastRequest)
		u.renewTwice()
		time.Sleep(10 * time.Minute)
		u.checkNoRiskSince(0)
	})
}

func TestRiskEndsSoonAfterServerReturns(t *testing.T) {
	for name, meanwhile := range map[string]func(leaseUser){"one daemon": func(leaseUser) {}, "restart": leaseUser.restartDaemon} {
		simulateGuestAndStation(t, name, func(u leaseUser) {
			u.useRelayedServer()
			u.untilGranted(u.unicastRequest)
			u.DHCP.SetPaused(true)
			u.renewTwice()
			u.awaitLeaseProblems(u.vm, time.Minute, podevent.DHCPRenewalUnanswered)
			meanwhile(u)
			time.Sleep(20 * time.Minute)
			u.DHCP.SetPaused(false)
			u.awaitLeaseProblems(u.vm, 2*time.Minute, "")
			acks := len(u.DHCP.Acks(u.host.MAC))
			time.Sleep(10 * time.Minute)
			if further := u.DHCP.Acks(u.host.MAC)[acks:]; len(further) > 0 {
				u.t.Errorf("the node has gone on renewing, at %v", further)
			}
			u.checkLeaseProblemsWere(u.vm, "", podevent.DHCPRenewalUnanswered, "")
			u.checkNeverCutOff()
		})
	}
}

// TestServerThatStopsAgainIsARisk has the second outage begin before the guest has renewed its own lease.
func TestServerThatStopsAgainIsARisk(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.useRelayedServer()
		u.untilGranted(u.unicastRequest)
		for range 2 {
			u.DHCP.SetPaused(true)
			u.renewTwice()
			u.awaitLeaseProblems(u.vm, time.Minute, podevent.DHCPRenewalUnanswered)
			time.Sleep(5 * time.Minute)
			u.DHCP.SetPaused(false)
			u.awaitLeaseProblems(u.vm, 2*time.Minute, "")
		}
	})
}

func TestNewFirewallIsNoLastingRisk(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.useRelayedServer()
		u.untilGranted(u.unicastRequest)
		u.setFirewall(false)
		u.renewTwice()
		time.Sleep(2 * time.Minute)
		latest := len(u.api.Versions(u.vm.record.Pod)) - 1
		u.renewTwice()
		time.Sleep(10 * time.Minute)
		u.checkNoRiskSince(latest)
	})
}

func TestCorrectedReservationEndsRiskBeforeExpiry(t *testing.T) {
	simulateGuestAndStation(t, "refusal", func(u leaseUser) {
		u.useRelayedServer()
		u.DHCP.Renumber(u.host.MAC)
		time.Sleep(time.Until(u.leaseEnd().Add(-longLeaseTime / 8)))
		u.awaitLeaseProblems(u.vm, time.Minute, podevent.DHCPRenewalEnded)
		time.Sleep(4 * time.Minute)
		u.restartDaemon()
		time.Sleep(time.Minute)
		u.DHCP.Reserve(u.host.MAC, u.host.Addr())
		u.awaitLeaseProblems(u.vm, 7*time.Minute, "")
		u.checkNeverCutOff()
		refusals := slices.DeleteFunc(u.api.Events(), func(e string) bool { return !strings.Contains(e, "refuses the address") })
		if len(refusals) != 1 {
			u.t.Errorf("got the Events %q, want one", refusals)
		}
	})
}

func TestLostLeaseIsANoteOnceGuestHasMovedToStation(t *testing.T) {
	simulateLeaseUser(t, true, func(u leaseUser) {
		own := leaseUser{simulation: u.simulation, host: u.vm.Host, vm: u.vm}
		u.DHCP.Renumber(own.host.MAC)
		u.within(2*simLeaseTime, "the loss", func() bool { return !u.entryOf(u.vm).Leased().IsValid() })
		u.awaitLeaseProblems(u.vm, 10*time.Second, podevent.DHCPLeaseLost)
		lost := len(u.api.Versions(u.vm.record.Pod)) - 1
		time.Sleep(20 * time.Minute)
		for _, pod := range u.api.Versions(u.vm.record.Pod)[lost:] {
			if got := leaseProblemsIn(pod); got != podevent.DHCPLeaseLost {
				u.t.Fatalf("while the guest uses the address, the entry has had the problems %q", got)
			}
		}
		own.host.SetPaused(true)
		u.awaitLeaseProblems(u.vm, 10*time.Minute, "note:"+podevent.DHCPLeaseLost)
		moved := len(u.api.Versions(u.vm.record.Pod)) - 1
		u.restartDaemon()
		time.Sleep(20 * time.Minute)
		u.checkNoRiskSince(moved)
		own.host.SetPaused(false)
		u.awaitLeaseProblems(u.vm, 7*time.Minute, podevent.DHCPLeaseLost)
	})
}

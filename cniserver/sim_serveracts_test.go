// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// In these tests the administrator of the DHCP server or of the switch acts, while leases are long.

func (u leaseUser) takeLongLease() {
	u.DHCP.SetLeaseTime(longLeaseTime)
	u.untilGranted(u.broadcastRequest)
}

// missNAK has the client renew, and go on with its address whatever the answer is, as systemd-networkd 252 does after a broadcast NAK.
func (u leaseUser) missNAK() {
	for range 3 {
		u.unicastRequest()
		time.Sleep(usualNoise.FrameGap)
	}
}

// reserveOther reserves a new address for the client, and returns it.
func (u leaseUser) reserveOther() netip.Addr {
	addr := u.NewAddr()
	u.DHCP.Reserve(u.host.MAC, addr)
	return addr
}

// leaseFindings returns what status says about the leases of a workload.
func (s *simulation) leaseFindings(w *simWorkload) string {
	var texts []string
	for _, f := range assess.Recorded(assess.RecordOf(s.podOf(w), simNADKey, s.entryOf(w))) {
		if strings.HasPrefix(f.Reason, "DHCP") {
			texts = append(texts, fmt.Sprintf("%s %s: %s", f.Impact, f.Reason, f.Message()))
		}
	}
	return strings.Join(texts, "\n")
}

func (u leaseUser) awaitFinding(limit time.Duration, text string) {
	u.t.Helper()
	u.within(limit, "a finding with "+text, func() bool { return strings.Contains(u.leaseFindings(u.vm), text) })
}

// dhcpIn returns the DHCP message in a frame, or nil.
func dhcpIn(f simnet.Frame) *dhcpv4.DHCPv4 {
	d, _ := ether.ParseDatagram(f.Bytes)
	m, _ := dhcpv4.FromBytes(d.Payload)
	return m
}

func isBroadcast(f simnet.Frame) bool {
	return f.IsOutgoing && bytes.HasPrefix(f.Bytes, ether.Broadcast())
}

// serveOnly imitates a server that drops the requests of all clients without a reservation.
func (s *simulation) serveOnly(known ...*simWorkload) {
	s.node.Drop(func(f simnet.Frame) bool {
		m := dhcpIn(f)
		return m != nil && !slices.ContainsFunc(known, func(w *simWorkload) bool { return bytes.Equal(w.MAC, m.ClientHWAddr) })
	})
}

func TestRefusedGuestKeepsItsLease(t *testing.T) {
	for name, earlier := range map[string]func(leaseUser){
		"new reservation": func(leaseUser) {},
		"after a shorter lease that only the node has seen": func(u leaseUser) {
			u.DHCP.SetLeaseTime(simLeaseTime)
			u.DHCP.LoseLeases()
			u.missNAK()
			time.Sleep(2 * simLeaseTime)
		},
	} {
		simulateGuestAndStation(t, name, func(u leaseUser) {
			u.takeLongLease()
			end := u.leaseEnd()
			leased := u.host.Addr()
			u.host.Discard(func(frame []byte) bool {
				packet, ok := ether.ParseARP(frame)
				if ok && frame[0] == 0xff && packet.Sender.IsUnspecified() && packet.Target == leased && time.Now().Before(end) {
					u.t.Error("the client has heard a broadcast probe, which dhcpcd takes for a conflict")
				}
				return false
			})
			earlier(u)
			offered := u.reserveOther()
			for range 3 {
				u.missNAK()
				time.Sleep(5 * time.Minute)
			}
			time.Sleep(time.Until(end) - 5*time.Second)
			u.checkNeverCutOff()
			u.checkLeaseProblemsWere(u.vm, "", podevent.DHCPRenewalEnded)
			u.awaitFinding(time.Second, "offers "+offered.String())
			u.within(time.Minute, "the end of the address", func() bool { return !u.hasAddress() })
		})
	}
}

func TestPauseAfterNAKEndsNothing(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.takeLongLease()
		u.reserveOther()
		u.missNAK()
		u.host.SetPaused(true)
		time.Sleep(10 * time.Minute)
		u.checkNeverCutOff()
	})
}

// TestRefusingServerGetsFewHarmlessDISCOVERs loses no frames. After two lost requests, the server would look like one that has forgotten
// the lease and stays silent, and only a DISCOVER that names the address gets that back.
func TestRefusingServerGetsFewHarmlessDISCOVERs(t *testing.T) {
	lossless := usualNoise
	lossless.FrameGap = 0
	simulateLeaseUserIn(t, lossless, false, func(u leaseUser) {
		u.takeLongLease()
		u.reserveOther()
		u.node.TakeFrames()
		for range 60 {
			u.missNAK()
			time.Sleep(time.Minute)
		}
		discovers := map[dhcpv4.TransactionID]bool{}
		for _, f := range u.node.TakeFrames() {
			if m := dhcpIn(f); m != nil && m.MessageType() == dhcpv4.MessageTypeDiscover {
				discovers[m.TransactionID] = m.RequestedIPAddress() != nil
			}
		}
		if len(discovers) > 5 || slices.Contains(slices.Collect(maps.Values(discovers)), true) {
			u.t.Errorf("got the DISCOVERs %v in an hour, want at most five, and none that names the address", discovers)
		}
	})
}

// TestRecoveringServerEndsNoAddress has a server return that rejects a wrong address, but serves no client.
func TestRecoveringServerEndsNoAddress(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.DHCP.SetPaused(true)
		time.Sleep(2 * simLeaseTime)
		u.DHCP.Ignore(u.host.MAC)
		u.DHCP.SetPaused(false)
		time.Sleep(time.Hour)
		u.checkNeverCutOff()
		u.within(15*time.Minute, "the end of an address that stays ignored", func() bool { return !u.hasAddress() })
	})
}

// TestNAKWithoutOfferIsARefusal imitates an authoritative Kea without a pool, which rejects a renewal and ignores all else.
func TestNAKWithoutOfferIsARefusal(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.DHCP.LoseLeases()
		u.node.Drop(func(f simnet.Frame) bool {
			m := dhcpIn(f)
			return f.IsOutgoing && m != nil && (m.MessageType() != dhcpv4.MessageTypeRequest || m.ServerIdentifier() != nil)
		})
		u.within(simLeaseTime+time.Minute, "the end of the address", func() bool { return !u.hasAddress() })
		u.checkEvent("refuses the address")
	})
}

func TestStaticGuestBootsAfterLeaseOfADD(t *testing.T) {
	for _, isReserved := range []bool{true, false} {
		simulate(t, 1, usualNoise, func(s *simulation) {
			addr := s.NewAddr()
			w := s.attach(func(a *state.Attachment) {
				a.VM = a.Pod
				a.Discovered = &dhcp.Lease{
					Addr: netip.PrefixFrom(addr, simnet.Subnet.Bits()), Server: s.DHCP.Addr(), HardwareAddr: a.HardwareAddr(),
					GuestIdentity: "ff", Acquired: time.Now(), Expires: time.Now().Add(simLeaseTime),
				}
				port, _ := watcher.NewState(time.Now()).Next(time.Now(), watcher.Probed{Lease: *a.Discovered})
				a.Watched = &state.GuestPort{State: port}
			})
			if isReserved {
				s.DHCP.Reserve(w.MAC, addr)
			}
			time.Sleep(2 * simLeaseTime)
			s.checkLeaseProblemsWere(w, "")
			w.AddAddr(addr)
			time.Sleep(5 * time.Second)
			if got := s.entryOf(w).Leased(); got.IsValid() != isReserved {
				s.t.Errorf("reserved: %t, but the entry has %s", isReserved, got)
			}
		})
	}
}

func TestRefusedLeaseEndsEarly(t *testing.T) {
	for name, act := range map[string]func(leaseUser){
		"the guest takes the offer": func(u leaseUser) { u.host.StartOver() },
		"the guest releases it":     leaseUser.release,
		"another host uses it":      func(u leaseUser) { u.AddHost(u.NewMAC()).AddAddr(u.host.Addr()) },
	} {
		simulateGuestAndStation(t, name, func(u leaseUser) {
			u.takeLongLease()
			old := u.host.Addr()
			u.reserveOther()
			u.missNAK()
			u.awaitLeaseProblems(u.vm, time.Minute, podevent.DHCPRenewalEnded)
			act(u)
			u.within(4*time.Minute, "the end of the address", func() bool { return u.hasAddress() == (u.host.Addr() != old) })
		})
	}
}

func TestDeletedReservationBlamesNoServer(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.useRelayedServer()
		u.node.Drop(nil)
		u.DHCP.SetLeaseTime(12 * longLeaseTime)
		neighbor := u.addGuest()
		u.serveOnly(neighbor)
		time.Sleep(time.Until(u.leaseEnd()) - 5*time.Second)
		u.checkNeverCutOff()
		u.checkLeaseProblemsWere(u.vm, "", podevent.DHCPRenewalEnded)
		u.within(time.Minute, "the end of the address", func() bool { return !u.hasAddress() })
		u.checkEvent("answers others")
		u.awaitFinding(time.Minute, "no longer serves this client")
		u.checkLeaseProblemsWere(u.vm, "", podevent.DHCPRenewalEnded, podevent.DHCPLeaseLost)
		u.checkLeaseProblemsWere(neighbor, "")
	})
}

// TestStoppedRelayEndsNoAddress has a server that answers a neighbor's unicasts, but gets none of the node's broadcasts.
func TestStoppedRelayEndsNoAddress(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		neighbor := u.addGuest()
		u.node.Drop(func(f simnet.Frame) bool { return isBroadcast(f) && dhcpIn(f) != nil })
		for range 300 {
			neighbor.SendRenewal(u.DHCP)
			time.Sleep(3 * time.Second)
		}
		u.checkNeverCutOff()
		u.checkLeaseProblemsWere(u.vm, "", podevent.DHCPRenewalUnanswered, podevent.DHCPLeaseOverdue)
	})
}

func (s *simulation) replaceServer() { s.DHCP.PretendRelay(netip.MustParseAddr("198.51.100.68")) }

func TestNewServersRefusalIsReported(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.replaceServer()
		offered := u.reserveOther()
		time.Sleep(3 * simLeaseTime)
		u.checkNeverCutOff()
		u.awaitFinding(time.Second, fmt.Sprintf("198.51.100.68, refuses %s, and offers %s", u.host.Addr(), offered))
	})
}

// measureCost returns the broadcasts and the Open vSwitch ports that the node causes in the next 20 minutes.
func (s *simulation) measureCost() (broadcasts, ports int) {
	s.node.TakeFrames()
	before := s.node.CountOwnPorts()
	time.Sleep(20 * time.Minute)
	ports = s.node.CountOwnPorts() - before
	broadcasts = len(slices.DeleteFunc(s.node.TakeFrames(), func(f simnet.Frame) bool { return !isBroadcast(f) }))
	s.t.Logf("%d guests have caused %d broadcasts and %d ports", len(s.workloads), broadcasts, ports)
	return broadcasts, ports
}

func compareOutageCosts(t *testing.T, cost func(t *testing.T, guests int, repair func(*simulation)) (broadcasts, ports int)) {
	fewBroadcasts, fewPorts := cost(t, 9, (*simulation).replaceServer) // One turn asks for that many.
	broadcasts, ports := cost(t, 60, func(s *simulation) { s.DHCP.LoseLeases() })
	if 2*broadcasts > 3*fewBroadcasts || 2*ports > 3*fewPorts {
		t.Error("60 guests cost over half as much again as 9")
	}
}

// outageCost measures the cost of overdue guests, and checks that they get leases after a repair.
func outageCost(t *testing.T, guests int, repair func(*simulation)) (broadcasts, ports int) {
	simulate(t, 1, usualNoise, func(s *simulation) {
		s.DHCP.SetLeaseTime(simLeaseTime)
		for range guests {
			s.addGuest()
		}
		s.DHCP.SetPaused(true)
		time.Sleep(simLeaseTime + time.Minute)
		broadcasts, ports = s.measureCost()

		s.waitUpTo(time.Minute)
		s.DHCP.Ignore(s.workloads[0].MAC) // This guest must not hold up the others.
		repair(s)
		s.DHCP.SetPaused(false)
		s.within(2*time.Minute, "all leases", func() bool {
			return !slices.ContainsFunc(s.workloads[1:], func(w *simWorkload) bool { return s.entryOf(w).DHCP.Expires.Before(time.Now()) })
		})
		for _, w := range s.workloads[1:] {
			s.checkStayedBound(w)
		}
	})
	return broadcasts, ports
}

func TestOutageCostsTheSameForManyGuests(t *testing.T) {
	compareOutageCosts(t, outageCost)
}

// verifyMACs makes the switch drop DHCP requests whose chaddr is not the frame's source.
func (s *simulation) verifyMACs() {
	s.node.Drop(func(f simnet.Frame) bool {
		m := dhcpIn(f)
		return f.IsOutgoing && m != nil && !bytes.Equal(m.ClientHWAddr, f.Bytes[6:12])
	})
}

func TestSwitchThatVerifiesMACs(t *testing.T) {
	for name, act := range map[string]func(leaseUser){
		"running":     func(leaseUser) {},
		"paused":      func(u leaseUser) { u.vm.SetPaused(true) },
		"lost leases": func(u leaseUser) { u.DHCP.LoseLeases() },
	} {
		simulateGuestAndStation(t, name, func(u leaseUser) {
			u.verifyMACs()
			act(u)
			time.Sleep(3 * simLeaseTime)
			u.checkNeverCutOff()
			u.checkStayedBound(u.vm)
			u.checkLeaseProblemsWere(u.vm, "")
		})
	}
}

func TestNoRequestDrawsTrafficOfMigratingGuest(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		u.verifyMACs()
		u.api.Put(cnitest.Launcher("target", -1, ""))
		u.host.SetPaused(true)
		u.node.TakeFrames()
		time.Sleep(2 * simLeaseTime)
		if slices.ContainsFunc(u.node.TakeFrames(), func(f simnet.Frame) bool { return bytes.Equal(f.Bytes[6:12], u.host.MAC) }) {
			u.t.Error("the node has sent a frame from the guest's MAC address")
		}
		u.checkNeverCutOff()
	})
}

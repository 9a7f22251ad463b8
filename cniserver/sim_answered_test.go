// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These tests are about guests with ipam.answer. TestNativeDHCP has the part that OVN plays.

// answeredLeaseTime is no multiple of the lease time that OVN gives the guest.
const answeredLeaseTime = longLeaseTime + 3*time.Second

func (s *simulation) addAnsweredGuest() *simWorkload {
	w := s.attach(func(a *state.Attachment) {
		a.VM = a.Pod
		a.SetAddressKind(state.GuestOVN)
		a.Watched = &state.GuestPort{State: watcher.NewState(time.Now())}
		a.Watched.State.Answered = true
	})
	s.DHCP.Discard(func(frame []byte) bool {
		return bytes.Equal(frame[6:12], w.MAC) && dhcpIn(simnet.Frame{Bytes: frame}) != nil
	})
	client, err := leases.NewClientConfig(w.MAC, w.record.Pod, nil)
	s.must(err)
	s.within(time.Minute, "the lease", func() bool { return s.daemon.leases.Reacquire(s.t.Context(), w.record, client) == nil })
	w.AddAddr(s.entryOf(w).Leased().Addr())
	return w
}

func simulateAnsweredGuest(t *testing.T, name string, scenario func(leaseUser)) {
	t.Run(name, func(t *testing.T) {
		simulate(t, 1, usualNoise, func(s *simulation) {
			s.DHCP.SetLeaseTime(answeredLeaseTime)
			w := s.addAnsweredGuest()
			scenario(leaseUser{simulation: s, host: w.Host, vm: w})
		})
	})
}

func (u leaseUser) isAnsweredByOVN() bool { return u.entryOf(u.vm).DHCP.Answer.LeaseTime > 0 }

// awaitRefusal reserves another address, and waits until the node has learned of that.
func (u leaseUser) awaitRefusal() (offered netip.Addr) {
	offered = u.reserveOther()
	time.Sleep(time.Until(u.leaseEnd()) - answeredLeaseTime/2)
	u.within(3*time.Minute, "the end of OVN's answers", func() bool { return !u.isAnsweredByOVN() })
	u.awaitFinding(time.Minute, "offers "+offered.String())
	return offered
}

func (u leaseUser) getsUnicastNAK() bool {
	var got atomic.Bool
	undo := u.host.Discard(func(frame []byte) bool {
		if m := dhcpIn(simnet.Frame{Bytes: frame}); m != nil && m.MessageType() == dhcpv4.MessageTypeNak && bytes.HasPrefix(frame, u.host.MAC) {
			got.Store(true)
		}
		return false
	})
	defer undo()
	u.missNAK()
	time.Sleep(2 * time.Second)
	return got.Load()
}

func TestAnsweredGuestKeepsRefusedAddress(t *testing.T) {
	for name, test := range map[string]struct{ outage, keptFor time.Duration }{
		"leased":  {keptFor: answeredLeaseTime / 2},
		"overdue": {outage: answeredLeaseTime + time.Hour, keptFor: answeredLeaseTime / 4},
	} {
		simulateAnsweredGuest(t, name, func(u leaseUser) {
			u.DHCP.SetPaused(true)
			time.Sleep(test.outage)
			u.DHCP.SetPaused(false)
			offered := u.awaitRefusal()
			if !u.getsUnicastNAK() {
				u.t.Error("the guest's renewal has got no NAK")
			}
			time.Sleep(test.keptFor - 3*time.Minute)
			u.checkNeverCutOff()
			u.awaitLeaseProblems(u.vm, time.Second, podevent.DHCPRenewalEnded)
			u.within(4*time.Minute, "the new address", func() bool { return u.entryOf(u.vm).Leased().Addr() == offered })
		})
	}
}

func TestAnsweredGuestLeavesRefusedAddress(t *testing.T) {
	for name, act := range map[string]func(u leaseUser, offered netip.Addr){
		"DISCOVER": func(u leaseUser, _ netip.Addr) { u.host.StartOver() },
		"RELEASE": func(u leaseUser, _ netip.Addr) {
			u.host.SendDHCP(dhcpv4.MessageTypeRelease, u.host.Addr())
			u.host.SetPaused(true)
		},
		"ARP from the offered address": func(u leaseUser, offered netip.Addr) {
			u.host.AddAddr(offered)
			u.host.ForgetNeighbors()
			u.host.PingFrom(offered, u.Gateway.Addr(), 0)
		},
		"another host uses it": func(u leaseUser, _ netip.Addr) {
			u.AddHost(u.NewMAC(), u.host.Addr())
			time.Sleep(4 * time.Minute)
		},
	} {
		simulateAnsweredGuest(t, name, func(u leaseUser) {
			offered := u.awaitRefusal()
			act(u, offered)
			u.within(5*time.Second, "the new address", func() bool { return u.entryOf(u.vm).Leased().Addr() == offered && u.isAnsweredByOVN() })
			u.awaitLeaseProblems(u.vm, time.Minute, "")
		})
	}
}

func TestAnsweredGuestHearsNoProbeBeforeAnnouncement(t *testing.T) {
	for _, isTaken := range []bool{false, true} {
		simulate(t, 1, simnet.Noise{}, func(s *simulation) {
			s.DHCP.SetLeaseTime(answeredLeaseTime)
			w := s.addAnsweredGuest()
			offered := leaseUser{simulation: s, host: w.Host, vm: w}.awaitRefusal()
			if isTaken {
				s.AddHost(s.NewMAC(), offered)
			}
			w.Discard(func(frame []byte) bool {
				packet, ok := ether.ParseARP(frame)
				// The guest can't be checking an address that OVN doesn't offer it yet.
				if ok && packet.Sender.IsUnspecified() && packet.Target == offered && s.entryOf(w).Leased().Addr() == offered {
					s.t.Error("the guest has heard a probe, which is a conflict while it checks the address itself")
				}
				return false
			})
			w.StartOver()
			time.Sleep(8 * time.Second)
			isAnnouncement := func(f simnet.Frame) bool { return bytes.Equal(f.Bytes, ether.AnnouncementFrame(w.MAC, offered)) }
			if isAnnounced := slices.ContainsFunc(s.node.TakeFrames(), isAnnouncement); isAnnounced == isTaken {
				s.t.Errorf("the address is taken: %t, and announced: %t", isTaken, isAnnounced)
			}
		})
	}
}

func TestAnsweredGuestGetsNoNAKWithoutOffer(t *testing.T) {
	simulateAnsweredGuest(t, "full pool", func(u leaseUser) {
		u.node.Drop(func(f simnet.Frame) bool {
			m := dhcpIn(f)
			return m != nil && m.MessageType() == dhcpv4.MessageTypeOffer
		})
		u.reserveOther()
		time.Sleep(answeredLeaseTime / 2)
		u.awaitLeaseProblems(u.vm, 3*time.Minute, podevent.DHCPRenewalEnded)
		if u.getsUnicastNAK() {
			u.t.Error("the guest has got a NAK")
		}
		u.checkNeverCutOff()
		u.within(answeredLeaseTime/2+time.Minute, "the end of the address", func() bool { return !u.hasAddress() })
	})
}

func TestRefusalOfAnsweredGuestEnds(t *testing.T) {
	simulateAnsweredGuest(t, "corrected reservation", func(u leaseUser) {
		u.awaitRefusal()
		u.DHCP.Reserve(u.host.MAC, u.host.Addr())
		u.within(7*time.Minute, "OVN's answers", u.isAnsweredByOVN)
		u.release()
		if u.getsUnicastNAK() {
			u.t.Error("the guest has got a NAK for its leased address")
		}
		u.awaitLeaseProblems(u.vm, time.Minute, "")
		u.checkNeverCutOff()
	})
}

// answeredOutageCost is like outageCost, for leases that have not expired yet.
func answeredOutageCost(t *testing.T, guests int, repair func(*simulation)) (broadcasts, ports int) {
	simulate(t, 1, usualNoise, func(s *simulation) {
		s.DHCP.SetLeaseTime(longLeaseTime)
		for range guests {
			s.addAnsweredGuest()
		}
		s.DHCP.SetPaused(true)
		time.Sleep(longLeaseTime/2 + 5*time.Minute)
		broadcasts, ports = s.measureCost()
		for _, w := range s.workloads {
			s.awaitLeaseProblems(w, time.Second, podevent.DHCPRenewalUnanswered)
		}

		s.waitUpTo(time.Minute)
		s.DHCP.Ignore(s.workloads[0].MAC)
		repair(s)
		s.DHCP.SetPaused(false)
		s.within(2*time.Minute, "all renewals", func() bool {
			return !slices.ContainsFunc(s.workloads[1:], func(w *simWorkload) bool { return time.Until(s.entryOf(w).DHCP.Expires) < longLeaseTime/2 })
		})
	})
	return broadcasts, ports
}

func TestAnsweredGuestsTakeTurns(t *testing.T) {
	compareOutageCosts(t, answeredOutageCost)
}

func TestHandoverOfAnsweredGuestChangesNothing(t *testing.T) {
	for state, reach := range map[string]func(leaseUser){
		"leased":     func(leaseUser) {},
		"unanswered": func(u leaseUser) { u.DHCP.SetPaused(true) },
		"ignored":    func(u leaseUser) { u.DHCP.Ignore(u.host.MAC) },
		"refused":    func(u leaseUser) { u.reserveOther() },
		"refused before an outage": func(u leaseUser) {
			u.awaitRefusal()
			u.DHCP.SetPaused(true)
		},
		"refused by a new server": func(u leaseUser) {
			u.replaceServer()
			u.reserveOther()
		},
	} {
		for kind, handOver := range handovers {
			for _, left := range []time.Duration{50 * time.Minute, 290 * time.Second, -10 * time.Minute} {
				simulateAnsweredGuest(t, fmt.Sprintf("%s/%s/left=%v", state, kind, left), func(u leaseUser) {
					end := u.leaseEnd()
					reach(u)
					time.Sleep(time.Until(end) - left)
					u.checkUnchangedBy(handOver)
				})
			}
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestPromisedRenewal checks docs/concepts/leases.md: if a running VM hasn't renewed its lease by the rebinding
// time (T2), the node does so instead. TestKeeperRenews and TestKeeperRebinds in package dhcp check T1 and T2 for pods.
func TestPromisedRenewal(t *testing.T) {
	const (
		leaseTime = 4 * time.Minute
		t2        = 210 * time.Second // This is seven eighths of the lease time (RFC 2131, 4.4.5).
		// retransmissions is the time allowed for lost frames. A lease counts from the first request.
		retransmissions = 2 * time.Second
	)
	simulate(t, 3, usualNoise, func(s *simulation) {
		s.DHCP.SetLeaseTime(leaseTime)
		s.waitUpTo(time.Minute)
		w := s.addGuest()
		w.SetPaused(s.random.IntN(2) == 0)
		for range 3 {
			before := s.DHCP.Acks(w.MAC)
			due := before[len(before)-1].Add(t2)
			time.Sleep(time.Until(due) + retransmissions)
			renewals := s.DHCP.Acks(w.MAC)[len(before):]
			if len(renewals) == 0 || due.Sub(renewals[0]) > retransmissions {
				s.t.Fatalf("the lease was renewed at %v, want %v", renewals, due)
			}
		}
		s.checkStayedBound(w)
	})
}

// TestOverdueLeasesAreAllRenewed has all leases come due at once, because the daemon was down. Each renewal needs a retransmission,
// so they compete for the frame budget.
func TestOverdueLeasesAreAllRenewed(t *testing.T) {
	simulate(t, 1, usualNoise, func(s *simulation) {
		for range 20 + s.random.IntN(20) {
			s.addGuest()
		}
		s.stopDaemon()
		time.Sleep(time.Hour)
		s.node.Drop(firstRequestOfEachSender())
		restarted := time.Now()
		s.startDaemon()
		time.Sleep(30 * time.Second)
		for _, w := range s.workloads {
			if !slices.ContainsFunc(s.DHCP.Acks(w.MAC), restarted.Before) {
				s.t.Errorf("the lease of %s was not renewed", w.record.Pod)
			}
			s.checkStayedBound(w)
		}
	})
}

func firstRequestOfEachSender() func(simnet.Frame) bool {
	hasAsked := map[string]bool{}
	return func(f simnet.Frame) bool {
		sender := string(f.Bytes[6:12])
		if d, ok := ether.ParseDatagram(f.Bytes); !ok || d.To != dhcpv4.ServerPort || hasAsked[sender] {
			return false
		}
		hasAsked[sender] = true
		return true
	}
}

// checkStayedBound checks that no version of a guest's entry has taken its lease away again.
func (s *simulation) checkStayedBound(w *simWorkload) {
	s.t.Helper()
	var states []string
	for _, pod := range s.api.Versions(w.record.Pod) {
		states = append(states, s.entryIn(pod).DHCP.State)
	}
	if states = slices.Compact(states); !slices.Equal(states, []string{podnet.StateOpen, podnet.StateBound}) {
		s.t.Errorf("the entry of %s has had the states %q", w.record.Pod, states)
	}
}

// TestGuestsAreRenewedWithoutAPI has the API swallow all requests. Each renewal for a guest is to be written into its entry, and
// more of these writes hang than the daemon makes at a time.
func TestGuestsAreRenewedWithoutAPI(t *testing.T) {
	const leaseTime = 4 * time.Minute
	for name, add := range map[string]func(*simulation){
		"answered": func(s *simulation) { s.addAnsweredGuest() },
		"silent":   func(s *simulation) { s.addGuest().SetPaused(true) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, simnet.Noise{}, func(s *simulation) {
				s.DHCP.SetLeaseTime(leaseTime)
				for range 100 {
					add(s)
				}
				s.stopDaemon()
				s.api.IsSilent.Store(true)
				s.startDaemon()
				time.Sleep(3 * leaseTime)
				for _, w := range s.workloads {
					times := append(s.DHCP.Acks(w.MAC), time.Now())
					for i := range times[1:] {
						if gap := times[i+1].Sub(times[i]); gap >= leaseTime {
							s.t.Fatalf("the lease of %s was not renewed for %v", w.record.Pod, gap)
						}
					}
				}
				s.api.IsSilent.Store(false)
				s.within(2*leaseTime, "current entries", func() bool {
					return !slices.ContainsFunc(s.workloads, func(w *simWorkload) bool { return s.entryOf(w).DHCP.Expires.Before(time.Now()) })
				})
			})
		})
	}
}

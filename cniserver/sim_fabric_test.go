// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// onEachFabric runs a scenario behind each kind of leaf.
func onEachFabric(t *testing.T, seeds int, scenario func(*simulation)) {
	for name, leaf := range simnet.Leaves() {
		t.Run(name, func(t *testing.T) { onFabric(t, leaf, seeds, scenario) })
	}
}

func onFabric(t *testing.T, leaf simnet.Leaf, seeds int, scenario func(*simulation)) {
	simulate(t, seeds, failoverNoise, func(s *simulation) {
		s.SuppressARP(leaf, s.node)
		scenario(s)
	})
}

// TestPromisedFailoverOnFabric has a leaf that goes on answering for a holder that has stopped.
func TestPromisedFailoverOnFabric(t *testing.T) {
	failOver := func(s *simulation, pair failoverPair) {
		pair.becomeMaster()
		if s.random.IntN(2) == 0 {
			s.waitUpTo(20 * time.Second)
		}
		s.failOver(pair)
	}
	for name, leaf := range simnet.Leaves() {
		t.Run("adopted address/"+name, func(t *testing.T) {
			onFabric(t, leaf, 4, func(s *simulation) { failOver(s, newAddressPair(s)) })
		})
		if leaf.AnswersUnicast {
			continue // The network team's page names this limit: the port of a guest with stations drops probes.
		}
		t.Run("station/"+name, func(t *testing.T) {
			onFabric(t, leaf, 4, func(s *simulation) { failOver(s, newStationPair(s)) })
		})
	}
}

// TestNoFailoverBehindIsolatedLeaf has a leaf that answers for the gateway, although it reaches neither that nor the holder.
func TestNoFailoverBehindIsolatedLeaf(t *testing.T) {
	onEachFabric(t, 1, func(s *simulation) {
		pair := newAddressPair(s)
		s.Gateway.SetPaused(true)
		pair.holder.SetPaused(true)
		pair.becomeMaster()
		time.Sleep(30 * time.Second)
		if pair.hasMoved() {
			s.t.Error("a guest that is cut off has taken over")
		}
	})
}

// addAdopter adds a guest that may adopt some consecutive addresses. Nobody answers its claims.
func (s *simulation) addAdopter(addrs ...netip.Addr) *simWorkload {
	return s.addGuest(func(a *state.Attachment) {
		a.Adoption = &podnet.Adoption{Open: true, Ranges: []podnet.AdoptionRange{{First: addrs[0], Last: addrs[len(addrs)-1], Gateway: s.Gateway.Addr(), PerNIC: len(addrs)}}}
	})
}

func TestAddressOfHostOnFabricIsClaimedOnlyWhenFree(t *testing.T) {
	onEachFabric(t, 2, func(s *simulation) {
		addr := s.NewAddr()
		original := s.AddHost(s.NewMAC())
		original.AddAddr(addr)
		w := s.addAdopter(addr)
		s.rejectARPFrom(addr)
		w.AddAddr(addr)
		isClaimed := func() bool { return slices.Contains(s.entryOf(w).Claims.Addrs, addr) }
		time.Sleep(30 * time.Second)
		if isClaimed() {
			s.t.Fatal("the node has claimed the address of a running host")
		}
		original.SetPaused(true)
		s.within(20*time.Second, "the claim", isClaimed)
	})
}

// TestPromisedFrameRateOnStandby checks docs/getting-started/network-team.md: a node normally stays below 20 frames of each kind per second.
func TestPromisedFrameRateOnStandby(t *testing.T) {
	const guests, limit = 40, 20
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		for range guests {
			addr := s.NewAddr()
			w := s.addAdopter(addr)
			s.addPartner(addr)
			w.AddAddr(addr)
		}
		time.Sleep(time.Minute)
		s.node.TakeFrames()
		time.Sleep(30 * time.Second)
		sent := slices.DeleteFunc(s.node.TakeFrames(), func(f simnet.Frame) bool { return !isOutgoingARP(f) })
		if len(sent) < guests {
			s.t.Fatalf("%d frames can't have asked all partners", len(sent))
		}
		for i, last := range sent[limit-1:] {
			if took := last.At.Sub(sent[i].At); took < time.Second {
				s.t.Fatalf("the node has sent %d ARP frames within %v", limit, took)
			}
		}
	})
}

// TestDuplicateOnFabric has a host that takes a pod's address. The leaf hides that, or goes on answering after the host has gone.
func TestDuplicateOnFabric(t *testing.T) {
	t.Run("announced", func(t *testing.T) { onEachFabric(t, 1, func(s *simulation) { s.testDuplicate(2 * time.Minute) }) })
	t.Run("unannounced", func(t *testing.T) {
		onEachFabric(t, 1, func(s *simulation) {
			s.node.Drop(func(f simnet.Frame) bool { return !f.IsOutgoing && f.Bytes[0]&1 != 0 })
			s.testDuplicate(20 * time.Minute) // The noise may lose several of the single requests.
		})
	})
}

func (s *simulation) testDuplicate(limit time.Duration) {
	s.addPod()
	s.awaitReachable() // The node probes the site in this pod's name, so the next one sends no ARP that would correct the leaf.
	w := s.addPod()
	time.Sleep(time.Minute)
	isListed := func() bool {
		problems := entryproblem.Node.Read(s.podOf(w).Annotations[podnet.Annotation])[simNADKey].Problems
		return slices.ContainsFunc(problems, func(p entryproblem.Problem) bool { return p.Reason == podevent.DuplicateAddress })
	}
	printer := s.AddHost(s.NewMAC())
	printer.AddAddr(w.Addr())
	time.Sleep(time.Second / 2)
	printer.Ping(s.Gateway.Addr())
	s.within(limit, "the report", isListed)
	printer.SetPaused(true)
	s.within(time.Minute, "the end of the report", func() bool { return !isListed() })
}

// TestPromisedVerdictOnFabric has a leaf that goes on answering for a gateway that is down.
func TestPromisedVerdictOnFabric(t *testing.T) {
	for name, leaf := range simnet.Leaves() {
		if leaf.AnswersUnicast {
			continue // The network team's page names this limit.
		}
		t.Run(name, func(t *testing.T) {
			onFabric(t, leaf, 2, func(s *simulation) {
				s.addSomeWorkloads()
				time.Sleep(10 * time.Second) // The reply to an ADD is the leaf's, so the node must have heard the gateway itself.
				s.Gateway.SetPaused(true)
				s.awaitInAllEntries("the dead gateway", func(_ sitereport.Report, problems []entryproblem.Problem) bool {
					return len(problems) == 1 && !problems[0].Advisory && strings.HasPrefix(problems[0].Causes, finding.GatewayDown.Name)
				})
				s.Gateway.SetPaused(false)
				s.awaitInAllEntries("the recovery", func(r sitereport.Report, problems []entryproblem.Problem) bool {
					return r.Verdict == sitereport.Reachable && len(problems) == 0
				})
			})
		})
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This time is from docs/reference/grants.md: "The address moves to the second VM one to three seconds after the first VM
// has stopped answering."
const promisedFailover = 3 * time.Second

// failoverNoise loses no writes, because the promise requires that the daemon reaches the API server.
var failoverNoise = simnet.Noise{FrameGap: usualNoise.FrameGap, FrameDelay: usualNoise.FrameDelay, APIDelay: usualNoise.APIDelay}

// failoverPair is a guest on the node, and the holder of something that it will take over. The holder is on another node.
type failoverPair struct {
	holder *simnet.Host
	// becomeMaster makes the guest use the address or start the station.
	becomeMaster func()
	// hasMoved reports whether the controller has given that to the guest.
	hasMoved func() bool
}

var failoverPairs = map[string]func(*simulation) failoverPair{"adopted address": newAddressPair, "station": newStationPair}

// TestPromisedFailover stops the holder just before the other guest takes over, or after a short overlap.
func TestPromisedFailover(t *testing.T) {
	for name, newPair := range failoverPairs {
		t.Run(name, func(t *testing.T) {
			simulate(t, 16, failoverNoise, func(s *simulation) {
				pair := newPair(s)
				s.waitUpTo(30 * time.Second)
				pair.becomeMaster()
				if s.random.IntN(2) == 0 {
					s.waitUpTo(4 * time.Second)
				}
				s.failOver(pair)
			})
		})
	}
}

func TestPromisedFailoverAfterLongOverlap(t *testing.T) {
	for name, newPair := range failoverPairs {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, failoverNoise, func(s *simulation) {
				pair := newPair(s)
				pair.becomeMaster()
				s.waitUpTo(45 * time.Second)
				s.failOver(pair)
			})
		})
	}
}

// TestNoFailoverToNodeWithoutUplink has a backup that becomes master only because it no longer hears the holder.
func TestNoFailoverToNodeWithoutUplink(t *testing.T) {
	for name, newPair := range failoverPairs {
		t.Run(name, func(t *testing.T) {
			simulate(t, 2, failoverNoise, func(s *simulation) {
				pair := newPair(s)
				s.node.Drop(func(simnet.Frame) bool { return true })
				pair.becomeMaster()
				time.Sleep(30 * time.Second)
				if pair.hasMoved() {
					s.t.Error("a guest that is cut off has taken over from a working holder")
				}
			})
		})
	}
}

func (s *simulation) failOver(pair failoverPair) {
	s.t.Helper()
	if pair.hasMoved() {
		s.t.Fatal("the guest has taken over from a holder that still answers")
	}
	s.log.Info("the holder stops")
	pair.holder.SetPaused(true)
	s.within(promisedFailover, "the failover", pair.hasMoved)
}

func newAddressPair(s *simulation) failoverPair {
	shared := s.NewAddr()
	w := s.addAdopter(shared)
	s.rejectARPFrom(shared)
	s.offerTakeovers()
	return failoverPair{
		holder:       s.addPartner(shared),
		becomeMaster: func() { w.AddAddr(shared) },
		hasMoved:     func() bool { return s.entryOf(w).Adoption.Grants(shared) },
	}
}

// rejectARPFrom imitates port security for an address that no workload of the node may use yet.
func (s *simulation) rejectARPFrom(addr netip.Addr) {
	s.node.Reject(func(frame []byte) bool {
		packet, _ := ether.ParseARP(frame)
		return packet.Sender == addr
	})
}

// addPartner starts a VM of the namespace on another node, which has adopted an address on the first guest's link.
func (s *simulation) addPartner(addr netip.Addr) *simnet.Host {
	partner := s.AddHost(s.NewMAC())
	partner.AddAddr(addr)
	adopted := &podnet.Adoption{Granted: []podnet.AdoptedAddress{{Addr: netip.PrefixFrom(addr, simnet.Subnet.Bits())}}}
	annotation, err := podnet.WithEntry("", simNADKey, podnet.Entry{MAC: partner.MAC, IPAMMode: podnet.IPAMTypeDHCP, NIC: s.entryOf(s.workloads[0]).NIC, Adoption: adopted})
	s.must(err)
	s.api.Put(cnitest.Launcher("partner-"+addr.String(), 0, annotation))
	return partner
}

func newStationPair(s *simulation) failoverPair {
	holder := s.AddHost(s.NewMAC())
	holder.StartDHCP()
	w := s.addGuest(func(a *state.Attachment) {
		one := podnet.Privileges{Stations: 1}
		a.Static = &podnet.Static{Appliance: &podnet.Appliance{Privileges: one}, Grant: &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: one}}}
	})
	// Port security would drop the station's frames until it is admitted.
	s.node.Reject(func(frame []byte) bool { return bytes.Equal(frame[6:12], holder.MAC) })
	mac := holder.MAC.String()
	offer := podnet.Takeover{Addr: holder.Addr(), Term: 1}
	s.answerAsController(func(e *podnet.Entry) {
		switch {
		case len(e.Stations) == 0:
		case e.Stations[0].Term == offer.Term:
			e.Admission = &podnet.Admission{Admitted: []string{mac}}
		default:
			e.Admission = &podnet.Admission{Rejected: []podnet.RejectedStation{{MAC: mac, Message: "another VM has it", Takeover: offer}}}
		}
	})
	return failoverPair{
		holder:       holder,
		becomeMaster: func() { w.port.AddHost(holder.MAC).StartDHCP() },
		hasMoved:     func() bool { return s.entryOf(w).Admission.Admits(mac) },
	}
}

// answerAsController applies a change to each new version of an entry.
func (s *simulation) answerAsController(answer func(*podnet.Entry)) {
	change := func(old string) (string, error) { return entry.Edit(podnet.Annotation, old, simNADKey, answer) }
	s.inBackground(s.t.Context(), func(ctx context.Context) error {
		return s.api.FollowPods(ctx, simNodeName, func(pod *corev1.Pod) {
			seen := pod.Annotations[podnet.Annotation]
			if answered, err := change(seen); err == nil && answered == seen {
				return
			}
			if err := s.api.AnnotatePod(ctx, pod.Namespace, pod.Name, pod.UID, podnet.Annotation, change); err != nil && ctx.Err() == nil {
				s.t.Errorf("can't write the controller's answer: %v", err)
			}
		})
	})
}

// TestPromisedFailoverOfManyAddresses moves so many addresses at once that their probes can't wait for turns as retransmissions.
func TestPromisedFailoverOfManyAddresses(t *testing.T) {
	simulate(t, 2, failoverNoise, func(s *simulation) {
		shared := make([]netip.Addr, 8)
		for i := range shared {
			shared[i] = s.NewAddr()
		}
		w := s.addAdopter(shared...)
		s.offerTakeovers()
		for _, addr := range shared {
			w.AddAddr(addr)
		}
		s.within(promisedFailover, "the failover", func() bool { return len(s.entryOf(w).Adoption.Addrs()) == len(shared) })
	})
}

// offerTakeovers answers claims as the controller does for addresses that another VM of the namespace holds.
func (s *simulation) offerTakeovers() {
	s.answerAsController(func(e *podnet.Entry) {
		e.Adoption.Rejected = nil
		for _, addr := range e.Adoption.Unanswered(e.Claims) {
			offer := podnet.Takeover{Addr: addr, Term: 1}
			if !slices.Contains(e.Claims.Takeovers, offer) {
				e.Adoption.Rejected = append(e.Adoption.Rejected, podnet.RejectedClaim{Addr: addr, Message: "another VM has it", Takeover: offer})
				continue
			}
			e.Adoption.Granted = append(e.Adoption.Granted, podnet.AdoptedAddress{Addr: netip.PrefixFrom(addr, simnet.Subnet.Bits()), Gateway: s.Gateway.Addr()})
		}
	})
}

// TestFailoverOfOutsidePairGivesNoAddress has an address that the API lists for a VM, while two other hosts really share it.
func TestFailoverOfOutsidePairGivesNoAddress(t *testing.T) {
	simulate(t, 2, failoverNoise, func(s *simulation) {
		addr := s.NewAddr()
		w := s.addAdopter(addr)
		s.addPartner(addr).SetPaused(true)
		master := s.AddHost(s.NewMAC(), addr)
		w.AddAddr(addr)
		time.Sleep(10 * time.Second)
		master.SetPaused(true)
		s.AddHost(s.NewMAC(), addr)
		time.Sleep(30 * time.Second)
		if claims := s.entryOf(w).Claims; len(claims.Addrs) > 0 {
			s.t.Errorf("the node claims %v, which a running host has", claims.Addrs)
		}
	})
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// promisedVerdict is from docs/reference/diagnostics.md: `status -o wide` shows a failed gateway or VLAN within a minute.
const promisedVerdict = time.Minute

// switchFault is a fault of the node's switch port that cuts all workloads off.
type switchFault struct {
	name   string
	drops  func(simnet.Frame) bool
	reason string
	seeds  int
	// needsClient says that the manual promises a verdict only once "a host asks for a workload's address in vain".
	needsClient bool
}

var switchFaults = []switchFault{
	{name: "all frames", drops: func(simnet.Frame) bool { return true }, reason: podevent.SiteUnreachable, seeds: 4},
	{name: "outgoing frames", drops: func(f simnet.Frame) bool { return f.IsOutgoing }, reason: podevent.SiteUnreachable, seeds: 4},
	{name: "large frames", drops: func(f simnet.Frame) bool { return len(f.Bytes) > 1400 }, reason: podevent.LargePacketsLost, seeds: 4},
	{name: "outgoing ARP", drops: isOutgoingARP, reason: podevent.SiteUnreachable, seeds: 16, needsClient: true},
}

func isOutgoingARP(f simnet.Frame) bool { return f.IsOutgoing && ether.Type(f.Bytes) == ether.TypeARP }

// TestPromisedVerdict lets the seed choose the workloads, the gateway's ARP cache, the times, and perhaps a second fault. Each fault
// and each recovery must reach all entries in time.
func TestPromisedVerdict(t *testing.T) {
	for _, fault := range switchFaults {
		t.Run(fault.name, func(t *testing.T) {
			simulate(t, fault.seeds, usualNoise, func(s *simulation) {
				if s.random.IntN(3) > 0 {
					s.Gateway.SetReachableTime(4 * time.Hour) // It then answers pings long after ARP has stopped working.
				}
				s.addSomeWorkloads()
				s.awaitReachable()
				if fault.reason == podevent.LargePacketsLost {
					time.Sleep(10 * time.Second) // Their loss is only a note unless the node has seen them pass.
				}
				s.sufferFault(fault)
				if s.random.IntN(4) == 0 {
					s.sufferFault(switchFaults[s.random.IntN(len(switchFaults))])
				}
			})
		})
	}
}

func (s *simulation) addSomeWorkloads() {
	for range 1 + s.random.IntN(3) {
		if s.random.IntN(3) == 0 {
			s.addGuest()
		} else {
			s.addPod()
		}
	}
}

// sufferFault begins a fault, waits for the verdict, ends the fault some time later, and waits for the recovery.
func (s *simulation) sufferFault(fault switchFault) {
	s.waitUpTo(time.Minute)
	s.log.Info("the switch begins to drop " + fault.name)
	s.node.Drop(fault.drops)
	if fault.needsClient {
		if s.random.IntN(2) == 0 {
			s.addGuest() // DHCP still works.
		}
		stop := s.startClient(s.workloads[s.random.IntN(len(s.workloads))])
		defer stop()
	}
	s.awaitInAllEntries("the problem "+fault.reason, func(report sitereport.Report, problems []entryproblem.Problem) bool {
		return report.Verdict == sitereport.Unreachable && len(problems) == 1 && problems[0].Reason == fault.reason
	})
	s.waitUpTo(30 * time.Second)
	s.log.Info("the switch is repaired")
	s.node.Drop(nil)
	s.awaitReachable()
}

// startClient adds a host that keeps pinging a workload.
func (s *simulation) startClient(w *simWorkload) (stop func()) {
	client := s.AddHost(s.NewMAC(), s.NewAddr())
	return s.inBackground(s.t.Context(), func(ctx context.Context) error {
		for ctx.Err() == nil {
			client.Ping(w.Addr())
		}
		return nil
	})
}

// awaitReachable also requires that no entry says that the site ignores probes, since migrations would then go unchecked.
func (s *simulation) awaitReachable() {
	s.t.Helper()
	s.awaitInAllEntries("the verdict reachable, with migrations checked", func(report sitereport.Report, problems []entryproblem.Problem) bool {
		return report == sitereport.Report{Verdict: sitereport.Reachable} && len(problems) == 0
	})
}

func (s *simulation) awaitInAllEntries(what string, holds func(sitereport.Report, []entryproblem.Problem) bool) {
	s.t.Helper()
	s.within(promisedVerdict, what, func() bool {
		return !slices.ContainsFunc(s.workloads, func(w *simWorkload) bool {
			annotation := s.podOf(w).Annotations[podnet.Annotation]
			return !holds(sitereport.ReportIn(annotation, simNADKey), entryproblem.Node.Read(annotation)[simNADKey].Problems)
		})
	})
}

// TestEndOfOutageIsNoCause ends an outage at each frame of an examination. The node must not conclude that the site answers its
// own probes, but no workload.
func TestEndOfOutageIsNoCause(t *testing.T) {
	for lost := range 24 {
		simulate(t, 1, simnet.Noise{}, func(s *simulation) {
			w := s.addPod()
			s.node.Drop(func(simnet.Frame) bool { return true })
			time.Sleep(promisedVerdict)
			sent := 0
			s.node.Drop(func(simnet.Frame) bool {
				sent++
				return sent <= lost
			})
			time.Sleep(promisedVerdict)
			s.awaitReachable()
			for _, pod := range s.api.Versions(w.record.Pod) {
				if annotation := pod.Annotations[podnet.Annotation]; strings.Contains(annotation, "although") {
					s.t.Errorf("after %d lost frames, the pod had the annotation %s", lost, annotation)
				}
			}
		})
	}
}

func TestLostFramesChangeNoVerdict(t *testing.T) {
	simulate(t, 3, usualNoise, func(s *simulation) {
		s.addSomeWorkloads()
		s.awaitReachable()
		before := s.podOf(s.workloads[0])
		time.Sleep(15 * time.Minute)
		if s.podOf(s.workloads[0]) != before {
			s.t.Error("the node has written to a pod on a healthy segment")
		}
	})
}

// TestPromisedProbeRate checks docs/reference/network-traffic.md: "a node sends four frames a minute on each healthy VLAN".
func TestPromisedProbeRate(t *testing.T) {
	const perMinute, minutes = 4, 10
	simulate(t, 3, simnet.Noise{}, func(s *simulation) {
		s.Gateway.SetReachableTime(4 * time.Hour) // Otherwise the workloads' replies to its requests would count too.
		s.addSomeWorkloads()
		time.Sleep(2 * time.Minute)
		s.node.TakeFrames()
		time.Sleep(minutes * time.Minute)
		sent := slices.DeleteFunc(s.node.TakeFrames(), func(f simnet.Frame) bool { return !f.IsOutgoing })
		if len(sent) == 0 || len(sent) > perMinute*minutes {
			s.t.Errorf("the node has sent %d frames in %d minutes", len(sent), minutes)
		}
		if !s.Gateway.Ping(s.workloads[0].Addr()) {
			s.t.Error("the gateway doesn't reach the workload after the probes")
		}
	})
}

// TestNewPodInheritsNoHistory has the daemon see the entry of its first pod before the ADD has returned. That entry says "reachable"
// because the DHCP server has answered, and so must not turn a gateway that has never existed into an outage.
func TestNewPodInheritsNoHistory(t *testing.T) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		s.Gateway.SetPaused(true)
		w := s.plug(func(a *state.Attachment) {
			a.Sequence = 0
			a.Static = &podnet.Static{Addrs: []netip.Addr{s.NewAddr()}, Grant: &podnet.Grant{Subnet: simnet.Subnet, Gateway: s.Gateway.Addr()}}
		})
		pod := s.podOf(w).DeepCopy()
		annotation, err := sitereport.Report{Verdict: sitereport.Reachable}.Write(pod.Annotations[podnet.Annotation], simNADKey)
		s.must(err)
		pod.Annotations[podnet.Annotation] = annotation
		s.daemon.site.OnPodUpdate(pod)
		s.daemon.site.Added(&state.Add{Attachment: w.record})
		time.Sleep(2 * promisedVerdict)
		if result, _ := s.daemon.site.ResultOf(w.record); result.Verdict != sitereport.Unknown {
			t.Errorf("got %+v, want the verdict %s", result, sitereport.Unknown)
		}
	})
}

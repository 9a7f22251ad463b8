// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// sendAsDouble has a host elsewhere on the VLAN broadcast with a workload's addresses, and then fall silent.
func (s *simulation) sendAsDouble(w *simWorkload) {
	double := s.AddHost(w.record.HardwareAddr(), w.Addr())
	double.SendProbe(w.Addr())
	time.Sleep(100 * time.Millisecond)
	double.SetPaused(true)
}

// countAnnouncements returns how often the node has announced a workload in some frames.
func (s *simulation) countAnnouncements(frames []simnet.Frame, w *simWorkload) (count int) {
	for _, f := range frames {
		if f.IsOutgoing && slices.Equal(f.Bytes, ether.AnnouncementFrame(w.record.HardwareAddr(), w.Addr())) {
			count++
		}
	}
	return count
}

// TestPodsWinBackTheirTraffic returns a lost node, on which the predecessors of quiet pods send until they are removed.
func TestPodsWinBackTheirTraffic(t *testing.T) {
	simulate(t, 2, simnet.Noise{}, func(s *simulation) {
		s.Gateway.SetReachableTime(4 * time.Hour) // A router doesn't ask again for hours.
		for range 40 {
			s.addPod()
		}
		time.Sleep(time.Minute)
		unreached := func() (count int) {
			for _, w := range s.workloads {
				if !s.Gateway.Ping(w.Addr()) {
					count++
				}
			}
			return count
		}
		if count := unreached(); count > 0 {
			s.t.Fatalf("the gateway doesn't reach %d pods before the fault", count)
		}
		for _, w := range s.workloads {
			w.SetReachableTime(4 * time.Hour)
		}
		time.Sleep(time.Minute)
		for _, w := range s.workloads {
			s.sendAsDouble(w)
		}
		time.Sleep(35 * time.Second)
		if count := unreached(); count > 0 {
			s.t.Errorf("the gateway doesn't reach %d of %d pods", count, len(s.workloads))
		}
	})
}

// TestAnnouncementsAgainstALiveDoubleEnd has two live pods with one MAC address. Their nodes must not answer each other for ever.
func TestAnnouncementsAgainstALiveDoubleEnd(t *testing.T) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		w := s.addPod()
		time.Sleep(time.Minute)
		announcementsIn := func(d time.Duration) int {
			s.node.TakeFrames()
			for range d / (30 * time.Second) {
				s.sendAsDouble(w)
				time.Sleep(30 * time.Second)
			}
			return s.countAnnouncements(s.node.TakeFrames(), w)
		}
		if got := announcementsIn(15 * time.Minute); got == 0 || got > 5 {
			s.t.Errorf("the node has announced the pod %d times, want 1 to 5", got)
		}
		time.Sleep(10 * time.Minute)
		if announcementsIn(time.Minute) == 0 {
			s.t.Error("after a calm time, the node doesn't announce the pod again")
		}
	})
}

// TestOnlyALivePodIsAnnouncedAgain hears the MAC addresses of a guest that has migrated away, and of a pod that was replaced.
func TestOnlyALivePodIsAnnouncedAgain(t *testing.T) {
	simulate(t, 2, simnet.Noise{}, func(s *simulation) {
		guest := s.addGuest()
		replaced := s.addPod()
		time.Sleep(time.Minute)
		successor := s.podOf(replaced).DeepCopy()
		successor.UID = "successor"
		successor.Spec.NodeName = "node2"
		s.api.Put(successor)
		s.sendAsDouble(guest)
		s.sendAsDouble(replaced)
		s.node.TakeFrames()
		time.Sleep(time.Minute)
		frames := s.node.TakeFrames()
		for _, w := range s.workloads {
			if s.countAnnouncements(frames, w) > 0 {
				s.t.Errorf("the node has announced %s", w.record.Pod)
			}
		}
	})
}

// keepSending has some hosts broadcast an ARP request once a second.
func (s *simulation) keepSending(d time.Duration, hosts ...*simnet.Host) {
	for range d / time.Second {
		for _, h := range hosts {
			h.SendRequest(s.Gateway.Addr())
			time.Sleep(time.Second / time.Duration(len(hosts)))
		}
	}
}

func namesMACInUse(pod *corev1.Pod) bool {
	problems := entryproblem.Node.Read(pod.Annotations[podnet.Annotation])[simNADKey].Problems
	return slices.ContainsFunc(problems, func(p entryproblem.Problem) bool { return p.Causes == finding.MACInUse.Name })
}

// TestLiveDoubleIsReported switches the original of an imported workload on again.
func TestLiveDoubleIsReported(t *testing.T) {
	for name, add := range map[string]func(*simulation) *simWorkload{
		"pod":   (*simulation).addPod,
		"guest": func(s *simulation) *simWorkload { return s.addGuest() },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 4, usualNoise, func(s *simulation) {
				w := add(s)
				s.awaitReachable()
				s.waitUpTo(time.Minute)
				original := s.AddHost(w.MAC, w.Addr())
				s.keepSending(80*time.Second, w.Host, original)
				for range 40 {
					if !namesMACInUse(s.podOf(w)) {
						s.t.Fatalf("the entry doesn't name the cause: %s", s.podOf(w).Annotations[podnet.Annotation])
					}
					s.keepSending(10*time.Second, w.Host, original)
				}
				original.SetPaused(true)
				s.within(3*time.Minute, "the end of the report", func() bool { return !namesMACInUse(s.podOf(w)) })
				s.awaitReachable()
			})
		})
	}
}

// findOtherHolder runs the test of trace.
func (s *simulation) findOtherHolder(w *simWorkload) (string, error) {
	current, _ := s.daemon.attachments.Get(w.record.Key())
	return s.daemon.site.FindOtherHolder(s.t.Context(), current)
}

// TestDoubleWithoutBroadcasts switches an original on again that has its gateway in its ARP cache. The node has a frame to spare
// for a pod, but probes for a guest's address only when a user asks.
func TestDoubleWithoutBroadcasts(t *testing.T) {
	for name, add := range map[string]func(*simulation) *simWorkload{
		"pod":   (*simulation).addPod,
		"guest": func(s *simulation) *simWorkload { return s.addGuest() },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 2, simnet.Noise{}, func(s *simulation) {
				w := add(s)
				s.awaitReachable()
				time.Sleep(time.Minute)
				original := s.AddHost(w.MAC, w.Addr())
				if w.record.IsVM() {
					if other, err := s.findOtherHolder(w); other != w.MAC.String() {
						s.t.Fatalf("trace finds %q, %v; want the guest's own MAC address", other, err)
					}
				}
				s.within(2*time.Minute, "the report", func() bool { return namesMACInUse(s.podOf(w)) })
				for range 30 {
					time.Sleep(10 * time.Second)
					if !namesMACInUse(s.podOf(w)) {
						s.t.Fatal("the report has ended while the original runs")
					}
				}
				original.SetPaused(true)
				s.within(3*time.Minute, "the end of the report", func() bool { return !namesMACInUse(s.podOf(w)) })
			})
		})
	}
}

// TestOwnFramesAreNoDouble has a guest's own frames arrive on the uplink.
func TestOwnFramesAreNoDouble(t *testing.T) {
	for name, change := range map[string]func(*simulation, *simWorkload){
		"migration":  func(s *simulation, w *simWorkload) { s.AddNode("node2").AddPort("target").TakeOver(w.Host) },
		"reflection": func(s *simulation, _ *simWorkload) { s.node.Reflect() },
		"passing reflections": func(s *simulation, w *simWorkload) {
			for range 5 {
				repair := s.node.Reflect()
				s.keepSending(35*time.Second, w.Host)
				repair()
				s.keepSending(25*time.Second, w.Host)
			}
		},
		"bond": func(s *simulation, _ *simWorkload) {
			s.stopDaemon()
			s.node.AddStandbyUplink()
			s.startDaemon()
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 2, usualNoise, func(s *simulation) {
				w := s.addGuest()
				s.awaitReachable()
				change(s, w)
				s.keepSending(5*time.Minute, w.Host)
				if other, _ := s.findOtherHolder(w); other != "" { // A migrated guest can't be asked.
					s.t.Errorf("trace blames %s", other)
				}
				if slices.ContainsFunc(s.api.Versions(w.record.Pod), namesMACInUse) {
					s.t.Error("the entry has blamed another host")
				}
			})
		})
	}
}

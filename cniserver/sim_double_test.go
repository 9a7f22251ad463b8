// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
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

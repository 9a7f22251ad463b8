// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// promisedRepair is from docs/operations/maintenance.md: within ten seconds, the node daemon restores a running
// workload's Open vSwitch port, nftables rules and annotation, and the records in its state directory.
const promisedRepair = 10 * time.Second

func TestPromisedRepair(t *testing.T) {
	for name, remove := range map[string]func(*simulation, *simWorkload) (isRestored func() bool){
		"port": removePort, "rules": removeRules, "entry": removeEntry,
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 4, usualNoise, func(s *simulation) {
				s.addPod()
				s.addGuest()
				time.Sleep(time.Minute) // A new daemon looks more often.
				for _, w := range s.workloads {
					s.waitUpTo(time.Minute)
					s.within(promisedRepair, "the repair", remove(s, w))
				}
			})
		})
	}
}

func removePort(s *simulation, w *simWorkload) (isRestored func() bool) {
	s.datapath.lostPorts.Store(w.record.Key(), true)
	return func() bool { return s.datapath.hasPort(w.record) }
}

func removeRules(s *simulation, w *simWorkload) (isRestored func() bool) {
	s.datapath.lostRules.Store(w.record.Key(), true)
	return func() bool { return !s.datapath.NeedsRepair(w.record) }
}

func removeEntry(s *simulation, w *simWorkload) (isRestored func() bool) {
	pod := s.podOf(w).DeepCopy()
	delete(pod.Annotations, podnet.Annotation)
	s.api.Put(pod)
	return func() bool {
		return slices.Contains(s.entryOf(w).Addrs, netip.PrefixFrom(w.Addr(), simnet.Subnet.Bits()))
	}
}

// TestPromisedRepairOfRecords is the only simulation that syncs the records to the disk, which takes real time.
func TestPromisedRepairOfRecords(t *testing.T) {
	simulate(t, 3, usualNoise, func(s *simulation) {
		s.inBackground(s.t.Context(), s.daemon.attachments.SyncLater)
		s.addPod()
		s.waitUpTo(time.Minute)
		dir := filepath.Join(s.stateDir, "attachments")
		s.must(os.RemoveAll(dir))
		s.within(promisedRepair, "the record's file", func() bool {
			files, err := os.ReadDir(dir)
			return err == nil && len(files) == 1
		})
	})
}

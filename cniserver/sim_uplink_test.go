// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// editUplink writes what the controller does after an edit of the network.
func (s *simulation) editUplink(to uplink.Settings) {
	for _, w := range s.workloads {
		pod := s.podOf(w).DeepCopy()
		annotation, err := uplink.Field.Write(pod.Annotations[podnet.Annotation], simNADKey, &to)
		s.must(err)
		pod.Annotations[podnet.Annotation] = annotation
		s.api.Put(pod)
	}
}

func (s *simulation) awaitUplink(want uplink.Settings) {
	s.t.Helper()
	s.within(10*time.Second, "the edit in all records and entries", func() bool {
		return !slices.ContainsFunc(s.workloads, func(w *simWorkload) bool {
			a, _ := s.daemon.attachments.Get(w.record.Key())
			return a.Uplink() != want || s.entryOf(w).NIC != a.NIC()
		})
	})
}

// TestNodeFollowsEditedUplink moves a network to a place where the site doesn't answer, and back.
func TestNodeFollowsEditedUplink(t *testing.T) {
	right, wrong := uplink.Settings{PhysicalNetwork: "physnet"}, uplink.Settings{PhysicalNetwork: "other"}
	simulate(t, 3, usualNoise, func(s *simulation) {
		s.addGuest()
		for range 39 {
			s.addPod()
		}
		s.awaitReachable()
		s.waitUpTo(time.Minute)

		s.node.Drop(func(simnet.Frame) bool { return true })
		s.editUplink(wrong)
		s.awaitUplink(wrong)
		s.awaitInAllEntries("the outage, with the edit as its first cause", func(r sitereport.Report, problems []entryproblem.Problem) bool {
			return r.Verdict == sitereport.Unreachable && len(problems) > 0 && strings.HasPrefix(problems[0].Causes, finding.EditedVLAN.Name)
		})

		s.node.Drop(nil)
		s.editUplink(right)
		s.awaitUplink(right)
		s.awaitReachable()
	})
}

func TestNodeIgnoresInvalidUplink(t *testing.T) {
	simulate(t, 1, simnet.Noise{}, func(s *simulation) {
		w := s.addPod()
		for _, invalid := range []uplink.Settings{{}, {PhysicalNetwork: "physnet", VLAN: 4095}} {
			s.editUplink(invalid)
			time.Sleep(time.Minute)
			s.awaitUplink(w.record.Uplink())
		}
	})
}

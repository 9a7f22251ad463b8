//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestMigrationWithLateController migrates a quiet guest with a station while no controller runs, so that OVN drops the
// first announcements. The physical network must learn the new location once the port is enabled.
func TestMigrationWithLateController(t *testing.T) {
	t.Parallel()
	for name, whileNodeIsDown := range map[string]func(worldNode){
		"node restart":         func(worldNode) {},
		"lost state directory": func(h worldNode) { h.must(os.RemoveAll(h.StateDir(h.node))) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			example := readNestedGuestsExample(t)
			w := newWorld(t, example.options(2))
			from, to := worldNode{w, 0}, worldNode{w, 1}
			h := from.startHypervisor(example)
			station := h.startStation(1)
			stationAddr := h.waitForPinned(station, 1)
			target := to.attachTarget(h.vm, "target")
			m, err := h.guest.PrepareMigration(t.Context(), w.Lab, target.netns, target.call.IfName)
			w.must(err)

			w.must(w.StopController(0, syscall.SIGKILL))
			announced, err := m.Move()
			w.must(err)
			<-announced
			w.eventually(func() string {
				if copies := w.vsctl(to.node, "--columns=external_ids", "list", "Interface"); strings.Contains(copies, "awaited") {
					return "the node has not taken the guest over: " + copies
				}
				return ""
			})
			w.must(w.StopNode(to.node, syscall.SIGKILL))
			whileNodeIsDown(to)
			w.must(w.StartNode(t.Context(), to.node))
			w.must(w.StartController())

			to.waitForMACLearned(station.MAC)
			to.waitForMACLearned(h.mac)
			w.waitForReachable(stationAddr.String())
			w.waitForReachable(h.addr.Addr().String())
		})
	}
}

//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestMigrationWithLateController migrates a quiet guest with a station while no controller runs, so that OVN drops the
// first announcements. The physical network must learn the new location once the port is enabled.
func TestMigrationWithLateController(t *testing.T) {
	testenv.Declare(t, testenv.Long)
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
			target := to.attachDisabledTarget(h.vm)
			m, err := h.guest.PrepareMigration(t.Context(), w.Lab, target.netns, target.call.IfName)
			w.must(err)

			w.must(w.StopController(0, syscall.SIGKILL))
			announced, err := m.Move()
			w.must(err)
			<-announced
			to.waitForTakeOver()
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

// TestLateMigrationWithoutGateway has no host that answers a quiet guest's announcements, and OVN drops their first round.
func TestLateMigrationWithoutGateway(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const ranges = "--static-ranges=[{network: lan, range: 10.1.192.20, subnet: 10.1.192.0/24, namespaces: [default]}]"
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, ControllerArgs: []string{ranges}})
	to := worldNode{w, 1}
	machine := w.machineOnLAN("quiet")
	machine.Annotations = map[string]string{}
	requestStaticAddresses(machine.Annotations, []string{"10.1.192.20"}, nil)
	source := w.startVM(machine, 0)
	g := w.bootGuestOnline(source)
	w.waitForReachable(source.addr.Addr().String())
	w.pinOutsideHost(g)
	target := to.attachDisabledTarget(source)
	m, err := g.PrepareMigration(t.Context(), w.Lab, target.netns, target.call.IfName)
	w.must(err)

	w.must(w.StopController(0, syscall.SIGKILL))
	announced, err := m.Move()
	w.must(err)
	<-announced
	w.eventually(func() string {
		log, err := os.ReadFile(filepath.Join(w.Lab.Nodes[to.node].Dir, "node.log"))
		w.must(err)
		if !strings.Contains(string(log), "a migrated guest's new location; will retry") {
			return "the node has not noticed that its announcements are dropped"
		}
		return ""
	})
	w.must(w.StartController())
	to.waitForMACLearned(source.mac)
	w.waitForReachable(source.addr.Addr().String())
	w.eventually(func() string {
		if copies := w.vsctl(to.node, "--columns=external_ids", "list", "Interface"); strings.Contains(copies, "unannounced") {
			return "the node still announces the guest"
		}
		return ""
	})
}

// attachDisabledTarget attaches a target whose port is not on standby, as with an older controller.
func (h worldNode) attachDisabledTarget(source *vm) *vm {
	h.t.Helper()
	target := h.attachTarget(source, "target")
	h.editEntry(target.pod, "default/lan", func(e *podnet.Entry) { e.Migration = &podnet.Migration{} })
	h.waitForPortAddresses(target.port(), "")
	h.waitForFlows(h.node)
	return target
}

// waitForTakeOver waits until none of the node's attachments awaits a guest.
func (h worldNode) waitForTakeOver() {
	h.t.Helper()
	h.eventually(func() string {
		if copies := h.vsctl(h.node, "--columns=external_ids", "list", "Interface"); strings.Contains(copies, "awaited") {
			return "the node has not taken the guest over: " + copies
		}
		return ""
	})
}

// TestMigrationWithLateRecord restores the lost record of a migration's target only after the daemon has read its pods.
func TestMigrationWithLateRecord(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	example := readNestedGuestsExample(t)
	w := newWorld(t, example.options(2))
	from, to := worldNode{w, 1}, worldNode{w, 0}
	h := from.startHypervisor(example)
	target := to.attachTarget(h.vm, "target")
	m, err := h.guest.PrepareMigration(t.Context(), w.Lab, target.netns, target.call.IfName)
	w.must(err)
	w.must(w.StopNode(to.node, syscall.SIGKILL))
	w.must(os.RemoveAll(w.StateDir(to.node)))
	announced, err := m.Move()
	w.must(err)
	<-announced
	to.markMigrationCompleted(target)

	func() {
		defer w.freezeOVS("db")()
		w.must(w.StartNode(t.Context(), to.node))
		w.eventually(func() string {
			log, err := os.ReadFile(filepath.Join(w.Lab.Nodes[to.node].Dir, "node.log"))
			w.must(err)
			if strings.Count(string(log), "can't restore lost records") < 2 {
				return "the daemon has not tried twice to restore its records"
			}
			return ""
		})
	}()
	to.waitForTakeOver()
	to.waitForMACLearned(h.mac)
	w.waitForReachable(h.addr.Addr().String())
}

// TestMigrationWithLateAddress has a guest form an address after the target's ADD, while no controller runs to copy it.
func TestMigrationWithLateAddress(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: dualStack}})
	w.changePhysAddr("add", outsideHost6)
	w.lan = w.putFurtherNAD("default", "lan", lifecycleNetworks["default"])
	to := worldNode{w, 1}
	source := w.startVM(w.machineOnLAN("late"), 0)
	g := w.bootGuestOnline(source)
	w.pinOutsideHost(g)
	target := to.attachTarget(source, "target")
	m, err := g.PrepareMigration(t.Context(), w.Lab, target.netns, target.call.IfName)
	w.must(err)

	w.must(w.StopController(0, syscall.SIGKILL))
	late := netip.MustParsePrefix("2001:db8:1::1a7e/64")
	w.runIn(g.Netns, "ip", "addr", "add", late.String(), "dev", "eth0")
	checkEntry := func(v *vm) string {
		if e, _ := w.entry(v.pod, "default/lan"); !slices.Contains(e.Addrs, late) {
			return fmt.Sprintf("pod %s has %v, without %s", v.pod.Name, e.Addrs, late)
		}
		return ""
	}
	w.eventually(func() string { return checkEntry(source) })
	announced, err := m.Move()
	w.must(err)
	<-announced
	to.waitForTakeOver()
	if problem := checkEntry(target); problem != "" {
		t.Fatal(problem)
	}
	w.must(w.StartController())
	to.waitForMACLearned(source.mac)
	w.waitForReachable(late.Addr().String())
}

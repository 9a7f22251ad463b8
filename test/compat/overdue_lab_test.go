// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// overdueReason is the released reason of the finding that a guest keeps its address beyond its lease.
const overdueReason = "DHCPLeaseOverdue"

// TestStoredOverdueLeases upgrades a node while its DHCP server is down, and after its guests' leases have ended. The guests
// run no DHCP client. They must keep their addresses, and have leases for them when the server is back.
func TestStoredOverdueLeases(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases, testenv.StartsFirst)
	t.Parallel()
	forEachFormat(t, "stored-overdue.txtar", recordOverdueLeases, func(t *testing.T, name string, archive []byte) {
		s, sandboxes := replay(t, archive)
		must(t, s.Lab.DHCP.Stop())
		for _, box := range sandboxes {
			s.addRunningGuest(box, box.Pod)
		}
		stored := s.facts(sandboxes)

		s.upgradeWithoutServer()
		s.awaitRisksInStatus(overdueReason, len(sandboxes))
		for _, box := range sandboxes {
			poll.Eventually(t, func() error { return s.call("CHECK", box) })
			s.awaitGuest(box)
		}
		s.checkKept(stored, s.facts(sandboxes), migrated[name]...)

		kea, err := s.Lab.StartKea(t.Context(), time.Hour)
		must(t, err)
		for _, box := range sandboxes {
			poll.Eventually(t, poll.True("a new lease for pod "+box.Pod, func() bool { return kea.Holder(netip.MustParseAddr(box.Leased)) == box.MAC }))
		}
		s.awaitRisksInStatus(overdueReason, 0)
		for _, box := range sandboxes {
			s.awaitGuest(box)
			must(t, s.call("DEL", box))
		}
		s.awaitNothingLeft(sandboxes)
	})
}

// recordOverdueLeases has one guest that the server answers and one that OVN answers, because their records differ.
func recordOverdueLeases(t *testing.T, source string) []byte {
	s := setup{}.start(t, source)
	kea, err := s.Lab.StartKea(t.Context(), time.Minute) // OVN answers with no shorter lease.
	must(t, err)
	sandboxes := []sandbox{s.bootVMThatLeasesOnce("direct", "lan"), s.bootVMThatLeasesOnce("byovn", "answered")}
	must(t, kea.Stop())
	for _, box := range sandboxes {
		poll.Eventually(t, poll.True("an overdue lease in the annotation of pod "+box.Pod, func() bool {
			pod, err := s.GetPod("default", box.Pod)
			must(t, err)
			return strings.Contains(pod.Annotations[s.Annotation()], overdueReason)
		}))
		s.awaitGuest(box)
	}
	files := slices.Concat(s.stopAndRecord(sandboxes), readTree(t, "objects", s.Objects))
	return txtar.Format(&txtar.Archive{Files: files})
}

// bootVMThatLeasesOnce starts a VM whose guest gets a lease, and never renews it.
func (s testSite) bootVMThatLeasesOnce(name, networkName string) sandbox {
	network := s.network(networkName)
	maps.Copy(network.Config["ipam"].(map[string]any), ipamFields[networkName])
	must(s.t, s.PutNetwork(network))
	box := s.launchOn(network, kubevirt.New("default", name, "default/"+networkName).Start(s.Lab.Nodes[s.node].Name), name)
	box.GuestRenews = false
	must(s.t, s.ChangePod("default", name, kubevirt.MarkRunning))
	guest := s.addRunningGuest(box, name)
	s.inPod(guest.Netns, "busybox", "udhcpc", "-fqn", "-t60", "-T1", "-s", "/bin/true", "-x", "hostname:chosen-by-guest")
	return box
}

// upgradeWithoutServer starts the daemons, and gives the node time to ask the stopped server in vain.
func (s testSite) upgradeWithoutServer() {
	nft := func(commands string) []byte { return output(s.t, s.Lab.InPhys(s.t.Context(), "nft", commands)) }
	nft("add table ip test; add chain ip test in { type filter hook prerouting priority 0; }; add rule ip test in udp dport 67 counter")
	must(s.t, s.StartController())
	must(s.t, s.StartNode(s.t.Context(), s.node))
	poll.Eventually(s.t, poll.True("a DHCP message from the node", func() bool {
		return !bytes.Contains(nft("list table ip test"), []byte("packets 0 "))
	}))
	// A node that lets the guests keep their addresses writes nothing, so there is no condition to wait for.
	time.Sleep(30 * time.Second)
}

// awaitRisksInStatus waits until the current build's command status shows a number of risks with a reason.
func (s testSite) awaitRisksInStatus(reason string, want int) {
	poll.Eventually(s.t, func() error {
		table := s.onNode(filepath.Join(commands(s.t, checkout), "ovn-dhcp-ipam"), "status", "--objects", s.Objects)
		if got := bytes.Count(table, []byte("risk:"+reason)); got != want {
			return fmt.Errorf("status shows %s %d times, want %d:\n%s", reason, got, want, table)
		}
		return nil
	})
}

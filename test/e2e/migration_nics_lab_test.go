//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestMigrationWithChangedNICs migrates machines whose target has other NICs or NADs than the source.
func TestMigrationWithChangedNICs(t *testing.T) {
	runCases(t, startTwoNodes, map[string]func(a, b worldNode){
		"unplugged and plugged again": testUnplugAndPlugAgain,
		"misspelt key":                testMisspelledKey,
		"unplugged with a DEL":        testUnplugWithDEL,
		"ordinal names become hashes": testOrdinalNamesBecomeHashed,
		"other NAD on the VLAN":       testNADChange,
		"other VLAN":                  testVLANChange,
		"entries of an older version": testOlderEntries,
		"hotplugged on the same NAD":  testHotplugOnSameNAD,
	})
}

// TestMigrationWithChangedNICsBetweenZones repeats the cases in which two controllers must agree on a NIC's ports.
func TestMigrationWithChangedNICsBetweenZones(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	runCases(t, startTwoZones, map[string]func(a, b worldNode){
		"misspelt key":          testMisspelledKey,
		"unplugged with a DEL":  testUnplugWithDEL,
		"other NAD on the VLAN": testNADChange,
		"other namespace":       testNamespaceChange,
		"refused rival":         testMigrationPastRival,
	})
}

func testUnplugAndPlugAgain(a, b worldNode) {
	m := kubevirt.New("default", "replug", "lan", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic2")
	m.Unplug("nic1")
	source.changePod(m.Select)
	there := source.handOver(g, "nic2", source.launchTarget(b))

	// nic1 comes back at the position from which the MAC address of nic2 derives.
	m.NICs = append(m.NICs, kubevirt.NIC{Name: "nic1", NAD: "lan"})
	there.changePod(m.Select)
	back := there.handOver(g, "nic2", there.launchTarget(a))
	back.boot("nic1")
}

// testHotplugOnSameNAD traces a NIC that is in the running pod's selection, but that only the next migration attaches.
func testHotplugOnSameNAD(a, b worldNode) {
	m := kubevirt.New("default", "hotplug", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	m.NICs = append(m.NICs, kubevirt.NIC{Name: "nic2", NAD: "lan"})
	source.changePod(m.Select)
	a.waitForReport(a.node, a.traceArgs(source.pod, 0), "interface "+m.Interface("nic2")+" was added", "waits for the migration")
	target := source.handOver(g, "nic1", source.launchTarget(b))
	target.boot("nic2")

	// The pod's own link-local addresses are not taken for the guest's.
	links := kubevirt.LinksOf(m.Interface("nic2"))
	for _, link := range []string{links.Bridge, links.Tap} {
		b.eventually(func() string {
			out, err := b.Lab.InNetns(b.t.Context(), target.netns, "ip", "-6", "address", "show", "dev", link, "-tentative").CombinedOutput()
			if err != nil || !strings.Contains(string(out), "fe80::") {
				return fmt.Sprintf("%s has no link-local address: %v: %s", link, err, out)
			}
			return ""
		})
	}
	b.assertNoEvent(target.pod, "ForeignMACDropped")
	for _, attachment := range target.attachments() {
		if len(attachment.IPv6) > 0 {
			b.t.Errorf("%s has the IPv6 addresses %v", attachment.Network, attachment.IPv6)
		}
	}
}

func testUnplugWithDEL(a, b worldNode) {
	m := kubevirt.New("default", "unplug", "lan", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic2")
	m.Unplug("nic1")
	source.changePod(m.Select)
	source.del("nic1")
	if got := source.attachments(); len(got) != 1 {
		a.t.Errorf("status shows %+v, want only nic2", got)
	}
	target := source.handOver(g, "nic2", source.launchTarget(b))

	m.NICs = append(m.NICs, kubevirt.NIC{Name: "nic3", NAD: "lan"})
	target.changePod(m.Select)
	target.add("nic3", b.lan)
	target.boot("nic3")
	target.waitForGuestOnline(g)
}

func testOrdinalNamesBecomeHashed(a, b worldNode) {
	second := a.putFurtherNAD("default", "second", nil)
	m := kubevirt.New("default", "ordinal", "lan", "lan")
	m.OrdinalNames = true
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic2")
	m.OrdinalNames = false
	m.NIC("nic1").NAD = "default/second" // nic2 gets the NAD key that nic1 had
	source.handOver(g, "nic2", source.launchTarget(b, second))
}

func testNADChange(a, b worldNode) {
	first := a.putAnsweredNAD("default", "red", "red")
	sameNetwork := a.putAnsweredNAD("default", "crimson", "red")
	otherNetwork := a.putAnsweredNAD("default", "blue", "blue")
	m := kubevirt.New("default", "nad", "default/red")
	source := a.launch(m, m.Start(a.name()), first)
	g := source.boot("nic1")
	m.NIC("nic1").NAD = "default/crimson"
	there := source.handOver(g, "nic1", source.launchTarget(b, sameNetwork))
	m.NIC("nic1").NAD = "default/blue"
	there.handOver(g, "nic1", there.launchTarget(a, otherNetwork))
	a.assertNotReleased(g)
	a.assertNoEvent(there.pod, "DHCPLeaseChanged")
}

// testVLANChange migrates to a VLAN without a DHCP server, and back.
func testVLANChange(a, b worldNode) {
	silent := a.putFurtherNAD("default", "silent", map[string]any{"name": "silent", "vlanID": 20})
	m := kubevirt.New("default", "vlan", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	m.NIC("nic1").NAD = "default/silent"
	there := source.launchTarget(b, silent)
	if addr := there.nics["nic1"].addr; addr.IsValid() {
		a.t.Errorf("the guest may use %s on a VLAN where it has no lease", addr)
	}
	there.receive(g, "nic1")
	there.markMigrationCompleted(there.vm)
	source.completeSource()

	m.NIC("nic1").NAD = "lan"
	back := there.launchTarget(a)
	back.receive(g, "nic1")
	back.markMigrationCompleted(back.vm)
	there.completeSource()
	if got, want := a.restartDHCPClient(g, 2), back.nics["nic1"].addr; got != want {
		a.t.Errorf("the guest got %s, the ADD %s", got, want)
	}
	a.waitForGuestOnline(g)
}

// testOlderEntries checks that the node completes entries without "nic", even after a NIC has left the selection.
func testOlderEntries(a, b worldNode) {
	m := kubevirt.New("default", "older", "lan", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic2")
	m.Unplug("nic1")
	source.changePod(func(pod *corev1.Pod) {
		m.Select(pod)
		var entries map[string]map[string]any
		a.must(json.Unmarshal([]byte(pod.Annotations[a.Annotation()]), &entries))
		for _, e := range entries {
			delete(e, "nic")
		}
		data, err := json.Marshal(entries)
		a.must(err)
		pod.Annotations[a.Annotation()] = string(data)
	})
	a.eventually(func() string {
		pod, err := a.GetPod("default", source.pod.Name)
		a.must(err)
		if value := pod.Annotations[a.Annotation()]; strings.Count(value, `"interface"`) != 2 {
			return "the entries don't name their interfaces: " + value
		}
		return ""
	})
	source.handOver(g, "nic2", source.launchTarget(b))
}

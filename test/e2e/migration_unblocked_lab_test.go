//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// TestMigrationIsNotBlocked migrates machines in circumstances in which a first ADD would fail.
func TestMigrationIsNotBlocked(t *testing.T) {
	runCases(t, startTwoNodes, map[string]func(a, b worldNode){
		"no address and no server": testMigrationWithoutServer,
		"refused rival":            testMigrationPastRival,
		"learn off":                testMigrationWithoutLearning,
	})
}

// testMigrationWithoutServer adds NICs while the DHCP server is down, and then migrates these without an address.
func testMigrationWithoutServer(a, b worldNode) {
	answered := a.putAnsweredNAD("default", "answered", "answered")
	m := kubevirt.New("default", "outage", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	back := func() *launcherPod {
		a.must(a.Lab.DHCP.Stop())
		defer func() { a.must(a.Lab.DHCP.Start(a.t.Context())) }()
		m.NICs = append(m.NICs, kubevirt.NIC{Name: "nic2", NAD: "lan"}, kubevirt.NIC{Name: "nic3", NAD: "default/answered"})
		source.changePod(m.Select)
		there := source.handOver(g, "nic1", source.launchTarget(b, answered))
		a.waitForPodEvent(there.pod, "StartedWithoutLease", "network lan")
		return there.handOver(g, "nic1", there.launchTarget(a, answered))
	}()
	for _, name := range []string{"nic2", "nic3"} {
		late := a.addGuest(back.nics[name])
		a.restartDHCPClient(late, 1)
		a.waitForGuestOnline(late)
	}
}

// testMigrationPastRival migrates while a pod that is older than the target waits for the guest's MAC address.
func testMigrationPastRival(a, b worldNode) {
	m := kubevirt.New("default", "envied", "lan")
	source := a.launch(m, m.Start(a.name()))
	g := source.boot("nic1")
	rival := b.Pod("other", "rival", b.node, "rival")
	rival.CreationTimestamp = metav1.NewTime(time.Now().Add(-time.Hour))
	// The entry is that of an ADD which waits for its port.
	rival.Annotations = map[string]string{b.Annotation(): fmt.Sprintf(`{"default/lan":{"mac_address":%q,"ipam_mode":"dhcp"}}`, g.MAC)}
	b.must(b.PutPod(rival))
	source.handOver(g, "nic1", source.launchTarget(b))
}

// testMigrationWithoutLearning checks that a guest whose address the node doesn't follow needn't wait for KubeVirt's
// marks either.
func testMigrationWithoutLearning(a, b worldNode) {
	unfollowed := a.putFurtherNAD("default", "unfollowed", map[string]any{"name": "unfollowed", "learn": podnet.LearnOff})
	m := kubevirt.New("default", "unfollowed", "default/unfollowed")
	source := a.launch(m, m.Start(a.name()), unfollowed)
	g := source.boot("nic1")
	source.handOver(g, "nic1", source.launchTarget(b, unfollowed))
}

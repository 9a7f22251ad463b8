//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestMigrationBetweenPlugins changes a running guest's NAD from another plugin's to ours on the same VLAN, and back.
//
// OVN 23.03 won't do for the way back: it repeats its announcements of a new address for half a minute, whatever becomes
// of the port, and sends the frames of local pods to a port whose DHCP requests it answers.
func TestMigrationBetweenPlugins(t *testing.T) {
	runCases(t, startTwoNodesWithHourLeases, map[string]func(a, b worldNode){
		"the server answers": func(a, b worldNode) {
			testPluginChange(a, b, a.putFurtherNAD("default", "plain", nil), "02:00:00:00:56:01")
		},
		"OVN answers": func(a, b worldNode) {
			testPluginChange(a, b, a.putAnsweredNAD("default", "answered", "answered"), "02:00:00:00:56:02")
		},
		"learning is off": func(a, b worldNode) {
			network := a.putFurtherNAD("default", "unwatched", map[string]any{"name": "unwatched", "learn": podnet.LearnOff})
			testPluginChange(a, b, network, "02:00:00:00:56:03")
		},
	})
}

func startTwoNodesWithHourLeases(t *testing.T) (worldNode, worldNode) {
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, LeaseTime: time.Hour}})
	return worldNode{w, 0}, worldNode{w, 1}
}

// launchOnOtherPlugin creates a launcher pod whose NIC nic1 is a port of the physical network's switch. As with any
// other plugin, the pod has no entry in our annotation, and only Multus reports its interface.
func (h worldNode) launchOnOtherPlugin(m *kubevirt.Machine, pod *corev1.Pod) *launcherPod {
	h.t.Helper()
	ifname, mac := m.Interface("nic1"), m.NIC("nic1").MAC
	pod.Annotations["k8s.v1.cni.cncf.io/network-status"] = fmt.Sprintf(`[{"name":%q,"interface":%q,"mac":%q}]`, m.NIC("nic1").NAD, ifname, mac)
	h.must(h.PutPod(pod))
	v := h.prepareSandbox(m, pod, h.node)
	v.call.IfName = ifname
	var err error
	v.mac, err = net.ParseMAC(mac)
	h.must(err)
	port := "other-" + pod.Name[len(pod.Name)-5:]
	for _, args := range [][]string{
		{"link", "add", port, "type", "veth", "peer", "name", ifname, "address", mac, "netns", h.Lab.NetnsPath(v.netns)},
		{"link", "set", port, "master", h.Lab.Phys.Bridge, "up"},
	} {
		if out, err := h.Lab.InPhys(h.t.Context(), "ip", args...).CombinedOutput(); err != nil {
			h.t.Fatalf("ip %v: %v: %s", args, err, out)
		}
	}
	l := &launcherPod{worldNode: h, vm: v, nics: map[string]*vm{"nic1": v}}
	l.changePod(kubevirt.MarkScheduled)
	return l
}

func testPluginChange(a, b worldNode, ours site.Network, mac string) {
	m := kubevirt.New("default", "to-"+ours.Name, "default/other")
	m.NIC("nic1").MAC = mac
	source := a.launchOnOtherPlugin(m, m.Start(a.name()))
	g := a.addGuest(source.vm)
	addr := a.restartDHCPClient(g, 1)

	// The neighbor is on the node and the logical switch that get the guest's port.
	pod, netns := b.newPod("beside-"+ours.Name, b.node)
	b.callCNI(b.node, b.Attach("ADD", pod, ours, netns))
	waitUntilReachable := func() {
		a.t.Helper()
		a.nbctl("--wait=hv", "sync")
		a.waitForPing("", addr.Addr().String())
		a.waitForPing(netns, addr.Addr().String())
	}
	waitUntilReachable()

	neverThere := b.watchMACStaysAway(g.MAC)
	m.NIC("nic1").NAD = "default/" + ours.Name
	target := source.launchTarget(b, ours)
	if got := target.nics["nic1"].addr; got != addr {
		a.t.Fatalf("the target has %s, the guest %s", got, addr)
	}
	neverThere()
	neverThere = b.watchMACStaysAway(g.MAC)
	target.waitForPortColumn("external_ids", addr.Addr().String())
	waitUntilReachable()
	migration, err := g.PrepareMigration(b.t.Context(), b.Lab, target.netns, m.Interface("nic1"))
	b.must(err)
	neverThere()

	// The switchover needs neither a controller nor KubeVirt's marks, nor any frame but QEMU's RARP.
	b.must(b.StopController(0, syscall.SIGTERM))
	announced, err := migration.Move()
	b.must(err)
	<-announced
	b.waitForMACLearned(g.MAC)
	waitUntilReachable()
	b.must(b.StartController())
	target.markMigrationCompleted(target.vm)
	source.changePod(func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded })
	target.waitForPortColumn("addresses", fmt.Sprint(mac, " ", addr.Addr()))
	waitUntilReachable()
	b.must(g.Renew())
	b.waitForDHCPEvent(g, addr, "renew", 1)

	// On the way back, the old port draws no traffic from the moment that the guest has left.
	m.NIC("nic1").NAD = "default/other"
	back := a.launchOnOtherPlugin(m, m.Target(b.name(), a.name()))
	back.addr = addr
	target.waitForPortColumn("addresses", "unknown")
	waitUntilReachable()
	back.receive(g, "nic1")
	neverThere = b.watchMACStaysAway(g.MAC)
	waitUntilReachable()
	back.markMigrationCompleted(back.vm)
	target.waitForPort("nic1", "disabled")
	target.completeSource()
	waitUntilReachable()
	neverThere()
	a.assertNotReleased(g)
}

// waitForPortColumn waits until a column of the logical port of the pod's only NIC contains a text.
func (l *launcherPod) waitForPortColumn(column, text string) {
	l.t.Helper()
	l.eventually(func() string {
		port := l.attachments()[0].Port
		if value := l.nbctl("get", "Logical_Switch_Port", port, column); !strings.Contains(value, text) {
			return fmt.Sprintf("port %s has the %s %s, want %q in it", port, column, value, text)
		}
		return ""
	})
}

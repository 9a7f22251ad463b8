// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestBrokenSegmentIsOneProblem takes the VLAN from a node with 40 pods, and restarts its daemon during the outage.
func TestBrokenSegmentIsOneProblem(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, Pool: &controlPlanes, NodeArgs: metricsArgs})
	var names []string
	for i := range 40 {
		pod, netns := w.newPod(fmt.Sprint("p", i), 0)
		w.callCNI(0, w.Attach("ADD", pod, w.lan, netns))
		names = append(names, pod.Name)
	}
	w.attachMember("default", "other", 1, nil)
	w.waitForVerdict(status.Reachable, names...)

	repair := worldNode{w, 0}.removeVLAN()
	w.waitForVerdict(status.Unreachable, names...)
	w.waitForVerdict(status.Reachable, "other")
	w.waitForNonzeroMetrics(`ovn_dhcp_ipam_node_reachability{physical_network="physnet",verdict="unreachable"}`)
	events, err := w.controlPlane.Client.CoreV1().Events("").List(t.Context(), metav1.ListOptions{FieldSelector: "reason=" + podevent.SiteUnreachable})
	w.must(err)
	if len(events.Items) != 1 || events.Items[0].InvolvedObject.Kind != "Node" {
		t.Errorf("want one Event on the Node, got %+v", events.Items)
	}

	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(w.StartNode(t.Context(), 0))
	w.waitForNonzeroMetrics(`ovn_dhcp_ipam_node_reachability{physical_network="physnet",verdict="unreachable"}`)
	out := w.waitForReport(0, w.traceArgsOn(0, "p7", 0, w.nodeSockets(0)), "FAILED   gateway", finding.SwitchPort.Text, "it answers on node node2")
	if strings.Contains(out, finding.GatewayDown.Text) || strings.Contains(out, "DHCP server is running") {
		t.Errorf("trace blames a host that works:\n%s", out)
	}
	repair()
	w.waitForVerdict(status.Reachable, names...)
}

// TestMigrationNeedsTheSite migrates a guest to a node whose switch port lacks the VLAN.
func TestMigrationNeedsTheSite(t *testing.T) {
	t.Parallel()
	from, to := startTwoNodes(t)
	v := from.newVM("db", from.node)
	g := from.bootGuestOnline(v)
	checkMAC := to.watchMACStaysAway(v.mac)
	to.filterAtSwitch("postrouting", "") // The switch still learns, and so would notice a frame from the guest's MAC address.

	target := v.machine.Target(from.name(), to.name())
	to.must(to.PutPod(target))
	add := to.Attach("ADD", target, to.lan, to.addNetns("target"))
	to.assertCallFails(to.node, add, types.ErrTryAgainLater, "worse network connection on this node than on node "+from.name(), finding.SwitchPort.Text)
	checkMAC()
	from.waitForGuestReachable(g, v.addr)
	to.waitForReport(to.node, to.traceArgs(target, 0), "FAILED   CNI call", "virtctl migrate-cancel -n default db")

	from.removeVLAN()
	to.callCNI(to.node, add)
	from.waitForReport(from.node, from.traceArgs(v.pod, 0), "FAILED   gateway")
	from.waitForVerdict(status.Unreachable, v.pod.Name)
}

// TestMigrationWithSilentGateway migrates a guest whose gateway has just failed, before any node has noticed that.
func TestMigrationWithSilentGateway(t *testing.T) {
	t.Parallel()
	from, to := startTwoNodes(t)
	v := from.newVM("db", from.node)
	from.bootGuestOnline(v)
	from.filterAtSwitch("input", "")
	to.filterAtSwitch("input", "")
	to.attachTarget(v, "target")
}

// TestHypervisorFiltersMACs runs nodes as VMs whose hypervisor knows only their own MAC addresses.
func TestHypervisorFiltersMACs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}, NodeArgs: []string{"--add-timeout", "20s", "--install-timeout", "15s"}})
	worldNode{w, 0}.filterUnicast()
	worldNode{w, 1}.filterSources()
	w.waitForReport(0, w.traceLANArgs(), "FAILED: unicast on node1, node2", "why:        "+finding.MACFilter.Text, "2 failed")

	started := w.attachMember("default", "started", 0, nil)
	w.must(w.checkNoPingReply(physicalNetwork, started.addr.String()))
	w.waitForReport(0, w.problemsArgs(), "started", "cause: "+finding.MACFilter.Text)
	w.waitForReport(0, w.traceArgs(started.pod, 0), "FAILED   gateway", "a multicast reply comes back")

	stuck, netns := w.newPod("stuck", 1)
	w.assertCallFails(1, w.Attach("ADD", stuck, w.lan, netns), types.ErrTryAgainLater)
	w.waitForReport(1, w.traceArgsOn(1, "stuck", 0, "--network", "lan"), "FAILED", finding.MACFilter.Text)
}

// TestARPIsDroppedWhilePingsPass has a switch that drops the workloads' ARP. The gateway still has them in its cache, so it
// answers the node's pings, but a new client can't reach them.
func TestARPIsDroppedWhilePingsPass(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	client := w.addSiteHost("client", "02:63:00:00:00:00", w.hostPrefix(10))
	w.apply(policyYAML("servers", "{podSelector: {matchLabels: {role: server}}, policyTypes: [Ingress, Egress], ingress: [{}]}"))
	web := w.attachMember("default", "web", 0, nil)
	server := w.attachMember("default", "server", 0, map[string]string{"role": "server"})
	v := w.newVM("db", 0)
	w.bootGuestOnline(v)
	for _, target := range []*station{web.station, server.station, {mac: v.mac, addr: v.addr.Addr()}} {
		w.runInPhys(fmt.Sprintf("ip neighbor replace %s lladdr %s dev br0 nud permanent", target.addr, target.mac))
	}
	w.waitForVerdict(status.Reachable, "web", "server", v.pod.Name)

	worldNode{w, 0}.filterAtSwitch("prerouting", "arp saddr ip 10.1.192.0/24")
	w.eventually(func() string {
		w.waitForLostPings(client, web.addr.String())
		if a := w.statusByPod(0)["web"]; a.Reachability != status.Unreachable {
			return fmt.Sprintf("the client asks in vain, and status has %+v", a)
		}
		return ""
	})
	w.waitForVerdict(status.Unreachable, "web", "server", v.pod.Name)
}

// TestFirstGuestStartsWhileARPIsDropped has the node send its probe for migrations during such a fault. If it concluded that the
// site ignores this probe, no later migration would be checked.
func TestFirstGuestStartsWhileARPIsDropped(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: metricsArgs})
	older := w.attachMember("default", "older", 0, nil)
	e, _ := w.entry(older.pod, "default/lan")
	w.runInPhys(fmt.Sprintf("ip neighbor replace %s lladdr %s dev br0 nud permanent", older.addr, e.MAC))
	w.waitForNonzeroMetrics(`ovn_dhcp_ipam_node_reachability{physical_network="physnet",verdict="reachable"}`)

	repair := worldNode{w, 0}.filterAtSwitch("prerouting", "ether type arp")
	v := w.newVM("db", 0)
	w.must(w.addGuest(v).Start(t.Context()))
	report := func() sitereport.Report {
		pod, err := w.GetPod(v.pod.Namespace, v.pod.Name)
		w.must(err)
		return sitereport.ReportIn(pod.Annotations[w.Annotation()], "default/lan")
	}
	poll.Eventually(t, poll.True("the node to notice the silence", func() bool { return report().IgnoresProbes }))
	repair()
	poll.Eventually(t, poll.True("migrations to be checked again", func() bool { return report() == sitereport.Report{Verdict: sitereport.Reachable} }))
}

// TestJumboFramesAreLost has one node whose NIC is too small for the network's MTU, and one whose switch port is.
func TestJumboFramesAreLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 3}})
	w.runInPhys("ip link set node1 mtu 9000; ip link set node3 mtu 9000; ip link set br0 mtu 9000")
	w.lan = w.lanWith(map[string]any{"mtu": 9000})
	w.must(w.PutNetwork(w.lan))
	for _, node := range []int{1, 2} {
		w.runOnNode(node, "ip", "link", "set", "phys0", "mtu", "9000")
	}
	w.waitForReport(0, w.traceLANArgs(), "FAILED: uplink MTU on node1", "FAILED: unicast on node2", "up to 1500 bytes", "1 ok, 2 failed")

	w.attachMember("default", "nic", 0, nil)
	atSwitch := w.attachMember("default", "switch", 1, nil)
	healthy := w.attachMember("default", "healthy", 2, nil)
	w.waitForPing(physicalNetwork, "-s8972", "-Mdo", healthy.addr.String())
	w.waitForReport(0, w.problemsArgs(), "up to 1500 bytes fit through phys0")
	// Only the comparison with another node tells a small switch port from a small gateway.
	w.waitForReport(0, []string{"status", "-o", "wide", w.sourceFlag}, "answers only packets of up to 1500 bytes")
	w.waitForReport(1, w.traceArgsOn(1, atSwitch.pod.Name, 0, w.nodeSockets(1)), "FAILED   MTU", "larger ones on node node3", "why:        "+finding.SwitchMTU.Text)
	w.waitForReport(2, w.traceArgs(healthy.pod, 0), "answers packets of 9000 bytes", "all in order")
}

// TestPrinterInThePool has a host with a static address that the server leases too. If it runs before the pod's start,
// the pod gets another address. If it starts later, it is reported.
func TestPrinterInThePool(t *testing.T) {
	t.Parallel()
	const first, second = "02:70:00:00:00:01", "02:70:00:00:00:02"
	// A reservation makes the server offer the printer's address first. With --dhcp-sequential-ip it would skip a declined
	// address for only one DISCOVER, so a lost OFFER would leave the second address to the kubelet's next ADD.
	reservation := fmt.Sprintf("--dhcp-host=%s,10.1.192.100", macOfPod("late"))
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{reservation, "--no-ping"}}})
	w.addSiteHost("printer", first, w.hostPrefix(100))
	late := w.attachMember("default", "late", 0, nil)
	if late.addr == w.hostPrefix(100).Addr() {
		t.Fatalf("the pod has started with the printer's address %s", late.addr)
	}
	w.waitForServerLog("DHCPDECLINE", 1)

	early := w.attachMember("default", "early", 0, nil)
	w.waitForVerdict(status.Reachable, "late", "early")
	w.waitForReport(0, w.traceArgs(early.pod, 0), "nobody else claims it")
	w.addSiteHost("scanner", second, netip.PrefixFrom(early.addr, 24)) // It sends no ARP of its own.
	w.waitForReport(0, w.problemsArgs(), podevent.DuplicateAddress, second)
	w.waitForReport(0, w.traceArgs(early.pod, 0), "FAILED   address", second)
	w.waitForPodEvent(early.pod, podevent.DuplicateAddress, second)
}

// TestOriginalIsSwitchedOnAgain has a host at the site with the MAC and IP address of a VM.
func TestOriginalIsSwitchedOnAgain(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	v := w.newVM("imported", 0)
	guest := w.bootStaticGuest(v)
	w.waitForGuestReachable(guest, v.addr)
	for _, netns := range []string{guest.Netns, w.addSiteHost("original", v.mac.String(), v.addr)} {
		arping := w.Lab.InNetns(t.Context(), netns, "busybox", "arping", "-b", "-I", "eth0", w.Lab.Phys.Gateway.String())
		w.must(arping.Start())
		t.Cleanup(func() { _ = arping.Wait() }) // The test's context has ended it.
	}
	w.waitForPodEvent(v.pod, podevent.DuplicateAddress, finding.MACInUse.Text)
	t.Log(w.waitForReport(0, w.problemsArgs(), podevent.DuplicateAddress, v.mac.String()))
	t.Log(w.waitForReport(0, w.traceArgs(v.pod, 0), "FAILED   address", v.mac.String()))
}

// TestServerKnowsOnlySomeMACs starts pods that aren't registered with the DHCP server, beside one that is.
func TestServerKnowsOnlySomeMACs(t *testing.T) {
	t.Parallel()
	const known, unknown = "02:6b:00:00:00:01", "02:6b:00:00:00:02"
	w := newWorld(t, site.Options{
		Lab:      lab.Options{DNSMasqArgs: []string{"--dhcp-ignore=tag:!known", "--dhcp-host=" + known + ",10.1.192.150"}},
		NodeArgs: append([]string{"--add-timeout", "30s", "--install-timeout", "15s"}, metricsArgs...),
	})
	add := func(name, mac string) site.Call {
		pod := w.Pod("default", name, 0, name)
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: fmt.Sprintf(`[{"name":"lan","mac":%q}]`, mac)}
		w.must(w.PutPod(pod))
		return w.Attach("ADD", pod, w.lan, w.addNetns(name))
	}
	w.callCNI(0, add("known", known))
	w.assertCallFails(0, add("second", "02:6b:00:00:00:03"), types.ErrTryAgainLater)
	w.assertCallFails(0, add("unknown", unknown), types.ErrTryAgainLater, "answers other requests from the node, but no offer arrives for the pod's MAC address "+unknown)
	if metrics := w.getFromNodeDaemon("/metrics"); strings.Contains(metrics, podevent.NoWorkloadStarts) || !strings.Contains(metrics, podevent.FailedCreatePodSandBox) {
		t.Errorf("the failures don't count as those of single workloads:\n%s", metrics)
	}
	w.waitForReport(0, w.traceArgsOn(0, "unknown", 0), "answers another pod on the node", finding.NoAddress.Text, unknown)
}

// TestSiteThatNeverAnswers has a gateway that ignores ARP from the start.
func TestSiteThatNeverAnswers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	worldNode{w, 0}.filterAtSwitch("input", "ether type arp")
	m := w.attachMember("default", "web", 0, nil)
	w.waitForReport(0, w.traceArgs(m.pod, 0), "has never done so", "nothing has failed")
	w.waitForVerdict(status.ReachabilityUnknown, "web")
	if listed := w.statusByPod(0, "--problems"); len(listed) > 0 {
		t.Errorf("status lists problems: %+v", listed)
	}
}

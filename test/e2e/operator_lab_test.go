//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// A commonFault keeps a new pod from starting in a cluster that has running pods.
type commonFault struct {
	name string
	// inCI is the place of the server with which CI runs the case, or "".
	inCI string
	lab  lab.Options
	// vlan is the vlanID of another NAD that the new pod selects, or 0.
	vlan int
	// begin is nil if the fault is in the configuration.
	begin func(operatorWorld, *lab.DHCPServer)
	// reason is the name of the new pod's outage.
	reason string
	cause  trueCause
	alert  string
	// harmsRunning says that the running pod has an outage too.
	harmsRunning bool
	// isFirstOnNode says that the new pod's node has no running pod, and so knows no server.
	isFirstOnNode bool
}

const (
	serverIsDown     = "DHCP server or its relay is down"
	notStartingAlert = "OVNDHCPWorkloadsNotStarting"
	listProblems     = "status --problems -o wide"
)

var stoppedServer = trueCause{serverIsDown, "meant to have no server"}

var commonFaults = []commonFault{
	{name: "stopped-server", begin: operatorWorld.stopServer, reason: podevent.DHCPServerSilent, cause: stoppedServer, alert: notStartingAlert},
	{
		name: "lost-leases", lab: lab.Options{LeaseTime: 2 * time.Minute}, begin: operatorWorld.loseLeases,
		reason: podevent.DHCPServerSilent, cause: stoppedServer, alert: "OVNDHCPLeasesLost", harmsRunning: true,
	},
	{
		name: "full-pool", inCI: "relay", lab: lab.Options{RangeLast: netip.MustParseAddr("10.1.192.101")},
		reason: podevent.NoDHCPOffer, cause: trueCause{"pool is full", serverIsDown}, alert: notStartingAlert,
	},
	{
		name: "full-pool-on-empty-node", inCI: "link", lab: lab.Options{RangeLast: netip.MustParseAddr("10.1.192.101")}, isFirstOnNode: true,
		reason: podevent.NoDHCPOffer, cause: trueCause{"pool is full", serverIsDown}, alert: notStartingAlert,
	},
	{
		name: "stopped-server-on-empty-node", begin: operatorWorld.stopServer, isFirstOnNode: true,
		reason: podevent.DHCPServerSilent, cause: stoppedServer, alert: notStartingAlert,
	},
	{
		name: "unregistered", lab: lab.Options{DNSMasqArgs: []string{"--dhcp-ignore=tag:!known", knownHost("other"), knownHost("running")}},
		reason: podevent.NoDHCPOffer, cause: trueCause{"only known MAC addresses", serverIsDown}, alert: notStartingAlert,
	},
	{name: "wrong-vlan", vlan: 99, reason: podevent.DHCPServerSilent, cause: trueCause{words: "\\(1\\) vlanID (is wrong|doesn't match)"}, alert: notStartingAlert},
	{
		name: "cut-vlan", inCI: "link", begin: operatorWorld.cutVLAN, reason: podevent.SiteUnreachable,
		cause: trueCause{"switch port lacks the VLAN", "gateway is down"}, alert: "OVNDHCPSiteUnreachable", harmsRunning: true,
	},
}

func knownHost(pod string) string { return fmt.Sprintf("--dhcp-host=%s,%s", podMAC(pod), pod) }

// TestReportsAgree checks that the commands and the metric give a fault one name, and lead to its cause and alert. It logs their texts.
func TestReportsAgree(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.MoreCases, testenv.StartsFirst)
	t.Parallel()
	if dropsEvents() {
		t.Skip("health and status need the node's Event")
	}
	for _, fault := range commonFaults {
		for _, place := range []string{"link", "relay"} {
			if place != fault.inCI && !testenv.AllCases(t) {
				continue
			}
			t.Run(fault.name+","+place, func(t *testing.T) {
				t.Parallel()
				newOperatorWorld(t, site.Options{Lab: fault.lab}).testFault(fault, place)
			})
		}
	}
}

func (w operatorWorld) testFault(fault commonFault, place string) {
	w.endsWithFault("the site is not repaired")
	server := w.Lab.DHCP
	if place == "relay" {
		relay, err := w.Lab.StartRelay(w.t.Context())
		w.must(err)
		server, err = relay.StartDnsmasq(w.t.Context(), fault.lab.DNSMasqArgs...)
		w.must(err)
	}
	if fault.isFirstOnNode {
		w.attachMember("default", "other", 0, nil)
		w.attachMember("default", "running", 0, nil)
		w.waitForHealthy()
	} else {
		w.startResidents()
	}
	if fault.begin != nil {
		fault.begin(w, server)
	}
	if fault.harmsRunning {
		w.assertAllName(fault.cause, "health", listProblems, "trace pod running")
	}

	network := w.lan
	if fault.vlan != 0 {
		network = w.putFurtherNAD("default", "typo", map[string]any{"name": "typo", "vlanID": fault.vlan})
	}
	pod := w.Pod("default", "waiting", troubledNode, "uid-waiting")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: network.Name}
	failure := w.keepStarting(pod, network)
	w.t.Log("the ADD's error:", failure)
	if strings.Contains(failure, "deadline") || strings.Contains(failure, "cause") {
		w.t.Error("the ADD's error has more than one sentence and its facts")
	}
	w.assertAllName(fault.cause, "status waiting -o wide", "health", "trace pod waiting", "trace network "+network.Name)
	outputs := map[string][]finding.Finding{"the fault": {{Reason: fault.reason, Impact: finding.Outage}}}
	commands := []string{"status waiting", "trace pod waiting"}
	if fault.name != "lost-leases" { // Otherwise they begin with the running pods' outage.
		commands = append(commands, "health", "trace network "+network.Name)
	}
	for _, command := range commands {
		outputs[command] = w.outagesIn(command)
	}
	w.must(oracle.CompareReasons(outputs))
	w.monitor.waitForSeries(fmt.Sprintf(`ovn_dhcp_ipam_findings{kind="start", reason=%q}`, fault.reason))
	w.waitForOnlyAlert(fault.alert)
}

func (w operatorWorld) stopServer(server *lab.DHCPServer) {
	w.must(server.Stop())
}

func (w operatorWorld) loseLeases(server *lab.DHCPServer) {
	w.must(server.Stop())
	w.monitor.waitForSeries(`ALERTS{alertname="OVNDHCPServerSilent", alertstate="firing"}`)
	w.assertAllName(stoppedServer, "health", listProblems)
	w.monitor.waitForSeries(`sum(ovn_dhcp_ipam_findings{reason="DHCPLeaseLost"}) == 2`)
	for _, name := range []string{"other", "running"} { // The metric doesn't wait for the annotations, which the commands read.
		poll.Eventually(w.t, poll.True("the lost lease in the annotation of "+name, func() bool {
			pod, err := w.GetPod("default", name)
			w.must(err)
			problems := entryproblem.Node.Read(pod.Annotations[w.Annotation()])["default/lan"].Problems
			return slices.ContainsFunc(problems, func(p entryproblem.Problem) bool { return p.Reason == podevent.DHCPLeaseLost })
		}))
	}
}

// cutVLAN returns when the other node's entries have ruled out the gateway.
func (w operatorWorld) cutVLAN(*lab.DHCPServer) {
	worldNode{w.world, troubledNode}.removeVLAN()
	w.waitForVerdict(status.Unreachable, "running")
	w.assertAllName(trueCause{words: "switch port lacks the VLAN"}, "health")
	w.waitForReport(0, w.problemsArgs(), "node1")
}

// TestBlockedTunnelStaysTheCause blocks Geneve until a pod on a layer2 network has lost its lease.
func TestBlockedTunnelStaysTheCause(t *testing.T) {
	testenv.Declare(t, testenv.System, testenv.Long)
	t.Parallel()
	w := newOperatorWorld(t, site.Options{Lab: lab.Options{OverlayGateways: 1, LeaseTime: 2 * time.Minute}})
	pod := w.startResidents()

	w.runInPhys("nft 'table bridge geneve { chain c { type filter hook forward priority 0; udp dport 6081 drop; }; }'")
	cause := trueCause{words: "tunnel to the active gateway node is broken"}
	w.waitForVerdict(status.Unreachable, pod.Name)
	w.assertAllName(cause, "health", listProblems, "trace pod running")
	w.waitForPodEvent(pod, podevent.DHCPLeaseLost, "expired")
	w.assertAllName(cause, "trace pod running", "trace network lan", "health", listProblems)
	w.waitForOnlyAlert("OVNDHCPSiteUnreachable")

	w.runInPhys("nft delete table bridge geneve")
	w.waitForHealthy()
	w.waitForReport(0, w.problemsArgs(), "No attachments match")
	w.waitForReport(troubledNode, w.traceArgs(pod, 0), "all in order")
	w.monitor.waitForSeries(`absent(ALERTS{ovn_node!="", severity="critical"})`)
}

// TestTraceMentionsSilentGuest has a guest stop answering while its lease lasts.
func TestTraceMentionsSilentGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	v := w.newVM("db", 0)
	guest := w.bootGuestOnline(v)
	w.waitForReport(0, w.traceArgs(v.pod, 0), "all in order")

	const silent = "the guest doesn't answer ARP"
	w.runIn(guest.Netns, "nft", "table arp mute { chain c { type filter hook output priority 0; policy drop; }; }")
	out := w.waitForReport(0, w.traceArgs(v.pod, 0), silent)
	if strings.Contains(out, "all in order") {
		t.Errorf("trace finds a silent guest in order:\n%s", out)
	}
	w.runIn(guest.Netns, "nft", "delete table arp mute")
	w.waitForReport(0, w.traceArgs(v.pod, 0), "all in order")
}

// TestRejectedLeaseHasNotExpired has the server answer a renewal with a NAK. TestLeaseLost has the opposite case.
func TestRejectedLeaseHasNotExpired(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: quickRebindingArgs}})
	web := w.attachMember("default", "web", 0, nil)
	defer w.startScriptedServer(web.addr, dhcpv4.MessageTypeNak)()
	w.endsWithFault("the pod has lost its lease")
	w.waitForPodEvent(web.pod, podevent.DHCPLeaseLost, "")
	events := w.podEvents(web.pod)
	if len(w.matchingEvents(events, podevent.DHCPLeaseLost, "rejected")) == 0 || strings.Contains(events.String(), "expired") {
		t.Errorf("the Events must say that the lease was rejected, and not that it has expired:%v", events)
	}
	if out := w.waitForReport(0, w.traceArgs(web.pod, 0), "OUTAGE"); strings.Contains(out, serverIsDown) {
		t.Errorf("trace suspects that a server is down which has just answered it:\n%s", out)
	}
}

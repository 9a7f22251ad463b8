//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestLayer2AcrossZones has 40 pods in three zones of plain OVN. The first gateway node has no pod.
func TestLayer2AcrossZones(t *testing.T) {
	t.Parallel()
	w := newZonedOverlay(t)
	pods := []overlayPod{w.attachLeasedPod("pod0", 1), w.attachLeasedPod("pod1", 2)}
	gatewayRows := func() string { return w.nbctlOn(0, "list", "Logical_Switch") }
	before := gatewayRows()
	for i := len(pods); i < 40; i++ {
		pods = append(pods, w.attachLeasedPod(fmt.Sprint("pod", i), 1+i%2))
	}
	if gatewayRows() != before {
		t.Error("pods of other zones have changed the gateway node's switches")
	}
	awaitAll := func(after string) {
		began := time.Now()
		for _, p := range pods {
			w.waitForReachable(p.addr.String())
		}
		t.Logf("all pods were reached within %v %s", time.Since(began).Round(100*time.Millisecond), after)
	}
	awaitAll("at first")

	w.apply(policyYAML("one", "{podSelector: {matchLabels: {app: pod0}}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: pod1}}}, {ipBlock: {cidr: 10.1.192.0/24}}]}]}"))
	w.waitForLostPings(pods[3].netns, pods[0].addr.String())
	w.waitForPing(pods[1].netns, pods[0].addr.String())
	w.waitForPing(pods[3].netns, pods[2].addr.String())

	w.putZoneNode(0, true, corev1.ConditionTrue)
	w.waitForGatewayNode(w.Lab.Nodes[1])
	awaitAll("after a cordon")
	w.putZoneNode(0, false, corev1.ConditionTrue)
	w.waitForGatewayNode(w.Lab.Nodes[0])
	awaitAll("after the return")

	_, err := w.Lab.Zone.Sbctl(t.Context(), "chassis-del", "node3")
	w.must(err)
	w.waitForReport(2, w.traceArgs(pods[1].pod, 0), `zone node1 has no chassis for node "node3"`)
	w.must(w.Lab.Zone.AddRemoteChassis(t.Context()))

	w.must(w.Delete("nad", "default", "lan"))
	w.eventually(func() string {
		if pod, err := w.GetPod("default", "pod0"); err != nil || !strings.Contains(pod.Annotations[w.Annotation()], "port_record") {
			return fmt.Sprint("the pod has no record of its network: ", err)
		}
		return ""
	})
	w.must(w.StopController(0, syscall.SIGTERM))
	names := topology.Layer2("lan")
	w.nbctlOn(0, "--wait=hv", "lr-del", names.Router(), "--", "ls-del", names.Switch(), "--", "ls-del", names.Uplink(), "--", "ls-del", names.Transit())
	w.nbctlOn(0, "--all", "destroy", "DHCP_Relay", "--", "--all", "destroy", "Copp", "--", "meter-del")
	w.must(w.StartController())
	awaitAll("after the gateway node had lost its rows")
	w.killNode(w.Lab.Nodes[0])
	w.putZoneNode(0, false, corev1.ConditionUnknown)
	awaitAll("after the gateway node was reported dead, without the NAD")
	if key := w.nbctl("get", "Logical_Switch", names.Transit(), "other_config:requested-tnl-key"); strings.Contains(key, "\n") {
		t.Errorf("the zones have different tunnel keys: %s", key)
	}
}

// TestLayer2ZoneDoesNotAnswerForAbsentGuest takes a guest away while its port is enabled, as a migration does. An answer from OVN
// would make the other zones send the guest's traffic there.
func TestLayer2ZoneDoesNotAnswerForAbsentGuest(t *testing.T) {
	t.Parallel()
	w := newZonedOverlay(t)
	peer := w.attachLeasedPod("peer", 2)
	v := w.newVM("db", 0)
	g := w.bootGuestOnline(v)
	address := v.addr.Addr().String()
	w.waitForPing(peer.netns, address)
	w.runIn(g.Netns, "ip", "link", "set", "eth0", "arp", "off")
	w.runIn(peer.netns, "ip", "neigh", "flush", "to", address)
	w.waitForLostPings(peer.netns, address)
	if neighbor := w.runIn(peer.netns, "ip", "neigh", "show", address); strings.Contains(neighbor, "REACHABLE") { // an announcement gives another state
		t.Errorf("the peer has had an answer: %s", neighbor)
	}
}

func newZonedOverlay(t *testing.T) overlayWorld {
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 3, OverlayGateways: 2, ZonePerNode: true}})
	return overlayWorld{w, overlayDnsmasq{DHCPServer: w.Lab.DHCP}}
}

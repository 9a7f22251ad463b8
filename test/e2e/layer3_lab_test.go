//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// layer3World is a site of three zones with the network and a DHCP server of docs/guides/layer3.md. Its first node is the active
// gateway node, and has no subnet.
type layer3World struct {
	kubeWorld
	server *lab.SiteServer
}

func newLayer3World(t *testing.T, kind string) layer3World {
	options := site.Options{Lab: lab.Options{Nodes: 3, OverlayGateways: 2}}
	requireInterconnect(t, &options)
	w := newKubeWorld(t, options)
	w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", "route", "add", "10.50.0.0/16", "via", "10.1.192.50")))
	server := w.startServerOfGuide("layer3.md", kind, `"calculate-tee-times": true`, `"renew-timer": 3`, "dhcp-authoritative", "dhcp-authoritative\ndhcp-option=option:T1,3")

	// The world's layer2 network has no pod yet, so its topology may change.
	var nad struct{ Spec struct{ Config string } }
	w.must(yaml.Unmarshal([]byte(w.guideBlock("layer3.md", "yaml")), &nad))
	var page map[string]any
	w.must(json.Unmarshal([]byte(nad.Spec.Config), &page))
	w.lan = w.lanWith(map[string]any{"topology": page["topology"], "subnets": page["subnets"], "ipam": page["ipam"]})
	w.must(w.PutNetwork(w.lan))
	w.eventually(func() string {
		if rows := w.nbctl("show"); strings.Contains(rows, "layer2") || strings.Count(rows, "port lan_ovn_layer3_node_") != 2 {
			return "the network has not changed its topology:\n" + rows
		}
		return ""
	})
	w.waitForGatewayNode(w.Lab.Nodes[0])
	return layer3World{w, server}
}

// attach adds a pod, which must get a lease of its node's subnet. Only with a default route does it reach the site.
func (w layer3World) attach(name string, node int, hasDefaultRoute bool) overlayPod {
	w.t.Helper()
	subnet := netip.MustParsePrefix(fmt.Sprintf("10.50.%d.0/24", node+1))
	pod := w.podWithStaticAddresses("default", name, node, "", "")
	if hasDefaultRoute {
		pod.Annotations[podnet.SelectionAnnotation] = fmt.Sprintf(`[{"name": "lan", "default-route": [%q]}]`, subnet.Addr().Next())
	}
	w.must(w.PutPod(pod))
	call := w.Attach("ADD", pod, w.lan, w.addNetns(fmt.Sprintf("%s-%.8s", name, pod.UID)))
	mac, addr := resultAddresses(w.t, w.callCNI(node, call))
	if addr.Masked() != subnet {
		w.t.Fatalf("%s has %s, want an address of %s", name, addr, subnet)
	}
	return overlayPod{w.openStation(call.ContainerID, call.IfName, mac, addr.Addr()), pod, node, call.ContainerID}
}

// waitForLeases waits until the server has leased exactly these addresses to a pod's MAC address.
func (w layer3World) waitForLeases(p overlayPod, want ...string) {
	w.t.Helper()
	w.eventually(func() string {
		if got, err := w.server.Leases(p.mac); !slices.Equal(got, want) {
			return fmt.Sprintf("the server has leased %q to %s, want %q: %v", got, p.pod.Name, want, err)
		}
		return ""
	})
}

// waitForRenewal waits until the server has extended a pod's lease twice. The second request shows that the first answer has arrived.
func (w layer3World) waitForRenewal(p overlayPod) {
	w.t.Helper()
	before, _ := w.entry(p.pod, "default/lan")
	countMentions := func() int { return strings.Count(w.server.Log(), " "+p.addr.String()+" ") }
	mentions := countMentions()
	w.eventually(func() string {
		if countMentions() < mentions+4 { // dnsmasq logs two lines for each renewal
			return "the server has not extended the lease of " + p.pod.Name + " twice"
		}
		return ""
	})
	if now, _ := w.entry(p.pod, "default/lan"); now.Leased() != before.Leased() {
		w.t.Errorf("%s has %s, and had %s", p.pod.Name, now.Leased(), before.Leased())
	}
	w.assertNoEvent(p.pod, "DHCPLeaseLost")
}

func (w layer3World) setNodeSubnets(byNode map[string]string) {
	w.t.Helper()
	w.lan = w.relayWith("nodeSubnets", byNode)
	w.must(w.PutNetwork(w.lan))
}

// TestLayer3 follows the guide with each of its servers, and pings from an outside host.
func TestLayer3(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.MoreCases)
	t.Parallel()
	kinds := []string{lab.ServerKea}
	if testenv.AllCases(t) {
		kinds = append(kinds, lab.ServerDnsmasq)
	}
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			w := newLayer3World(t, kind)
			w.waitForNetworkVerdicts("lan", "ok ok ok")
			pods := []overlayPod{w.attach("web", 1, true), w.attach("db", 2, true)}
			w.testRouting(pods[0], pods[1])
			w.testCommands(pods[0], pods[1])
			w.testService(pods[1])
			w.testRefusals()
			w.testReturnOnAnotherNode()
			w.testNodeSubnetEdits(pods)
			w.testRestarts(pods)
			w.assertRecomputeChangesNothing()

			overlayWorld{world: w.world}.killNode(w.Lab.Nodes[0])
			w.putZoneNode(0, false, corev1.ConditionUnknown)
			w.waitForGatewayNode(w.Lab.Nodes[1])
			late := w.attach("late", 2, true)
			for _, p := range append(pods, late) {
				w.waitForReachable(p.addr.String())
			}
			w.waitForRenewal(late) // The others repeat a request that the outage has cost only after a minute.
			w.waitForPackets(pods[0], 1, "would leave OVN through lan_ovn_layer3_uplink_to_site", "would reach the pod")
		})
	}
}

func (w layer3World) testRouting(web, db overlayPod) {
	otherZones := func() string {
		return w.nbctlOn(0, "show") + w.nbctlOn(1, "show") + w.nbctlOn(1, "list", "Address_Set")
	}
	before := otherZones()
	plain := w.attach("plain", 2, false)
	w.waitForPing(plain.netns, web.addr.String())
	if now := otherZones(); now != before {
		w.t.Errorf("a pod's start has changed other zones from\n%s\nto\n%s", before, now)
	}
	for _, p := range []overlayPod{web, db} {
		w.waitForReachable(p.addr.String())
		w.waitForRenewal(p)
	}

	w.waitForReport(plain.node, w.traceArgs(plain.pod, 0), "the pod has no route to the physical network", "option 121", "nothing has failed")

	w.t.Log("the route to the other nodes outlasts renewals, and CHECK accepts it")
	w.waitForRenewal(plain)
	w.assertPing(plain.netns, web.addr.String())
	check := w.Attach("CHECK", plain.pod, w.lan, plain.netns)
	check.Config = w.confWith(map[string]any{"prevResult": w.callCNI(2, w.Attach("ADD", plain.pod, w.lan, plain.netns))})
	w.callCNI(2, check)

	w.t.Log("the site learns that a packet is too large for the tunnel, and then fragments it")
	w.waitForPing(physicalNetwork, unfragmentedPing(db.addr, 1400)...)
	w.eventually(func() string {
		if out, _ := w.runPing(physicalNetwork, "-W1", unfragmentedPing(db.addr, 1500)); !strings.Contains(strings.ReplaceAll(out, " ", ""), "mtu=1400") {
			return "the router has not reported its MTU:\n" + out
		}
		return ""
	})
	w.waitForPing(physicalNetwork, "-s1472", db.addr.String())

	w.runIn(plain.netns, "ip", "addr", "add", "10.50.3.99/24", "dev", "net1")
	w.waitForLostPings(plain.netns, "-I", "10.50.3.99", web.addr.String())
	w.runIn(plain.netns, "ip", "addr", "del", "10.50.3.99/24", "dev", "net1")

	w.applyQoS("app: db", "{dscp: 46}")
	w.eventually(func() string { return w.probeRoutedTOS(db, web, 46<<2) })

	w.apply(policyYAML("one", "{podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: db}}}, {ipBlock: {cidr: 10.1.192.0/24}}]}]}"))
	w.waitForLostPings(plain.netns, web.addr.String())
	w.waitForPing(db.netns, web.addr.String())
}

// testCommands wants no finding about pods that have different subnets and gateways.
func (w layer3World) testCommands(web, db overlayPod) {
	for _, p := range []overlayPod{web, db} {
		w.waitForReport(p.node, w.traceArgs(p.pod, 0), "all in order")
	}
	w.waitForPackets(db, 0, "would leave the zone for the gateway node")
	out := w.waitForReport(0, []string{"trace", "pod/db", "--to", "pod/web:80", w.sourceFlag}, "allowed")
	if strings.Contains(out, "share no known subnet") {
		w.t.Errorf("trace --to doubts the route:\n%s", out)
	}
	if listed, err := w.listAttachments(w.t.Context(), 0, "--problems"); err != nil || len(listed) > 0 {
		w.t.Errorf("status lists the problems %+v: %v", listed, err)
	}
	health, _ := w.runProduct("health") // it fails, because the daemons have no pods
	if !strings.Contains(strings.Join(strings.Fields(health), " "), "lan layer3 2 3 10.2.0.2") || strings.Contains(health, "what to do") {
		w.t.Errorf("health must show the network's two nodes and three pods, and no finding:\n%s", health)
	}
}

// waitForPackets waits until "trace pod --packet" finds no fault, and says all texts. controller counts the controller's restarts.
func (w layer3World) waitForPackets(p overlayPod, controller int, texts ...string) {
	w.t.Helper()
	node := w.Lab.Nodes[p.node]
	w.eventually(func() string {
		cmd := node.Command(w.t.Context(), w.plainProduct(), append(w.traceArgs(p.pod, controller), "--packet")...)
		cmd.Env = append(cmd.Environ(), node.Zone.Env()...)
		out, err := cmd.CombinedOutput()
		for _, text := range append(texts, "is answered by OVN", "reaches the router") {
			if err != nil || !strings.Contains(unwrapped(string(out)), text) {
				return fmt.Sprintf("want %q: %v:\n%s", text, err, out)
			}
		}
		return ""
	})
}

func (w layer3World) testService(db overlayPod) {
	w.applyFile(servicesRBAC)
	w.applyFile("../../deploy/examples/service.yaml")
	writer := w.startWriter("layer3")
	w.waitForEndpoints(db.addr.String() + " db")
	w.stopWriter(writer)
}

// probeRoutedTOS returns "" if a pod's ping arrives at another with a type of service.
func (w layer3World) probeRoutedTOS(from, to overlayPod, tos int) string {
	ctx, cancel := context.WithCancel(w.t.Context())
	ping := w.Lab.InNetns(ctx, from.netns, "ping", "-i0.2", to.addr.String())
	w.must(ping.Start())
	defer func() {
		cancel()
		_ = ping.Wait() // it has been killed
	}()
	filter := fmt.Sprintf("icmp and src host %s", from.addr)
	out, err := w.Lab.InNetns(ctx, to.netns, "timeout", "10", "tcpdump", "-Z", "root", "-nvc1", "-i", "net1", filter).CombinedOutput()
	if !strings.Contains(string(out), fmt.Sprintf("tos %#x,", tos)) {
		return fmt.Sprintf("want tos %#x: %v\n%s", tos, err, out)
	}
	return ""
}

func (w layer3World) testRefusals() {
	routed := w.podWithStaticAddresses("default", "routed", 2, "", "")
	routed.Annotations[podnet.SelectionAnnotation] = `[{"name": "lan", "default-route": ["10.50.2.1"]}]`
	for pod, want := range map[*corev1.Pod]string{
		routed:                              "that of node node3 is 10.50.3.1",
		w.machineOnLAN("vm").Start("node2"): "layer3, which doesn't support virtual machines",
		w.podWithStaticAddresses("default", "static", 1, "10.50.2.20", ""): "layer3, which doesn't support static addresses",
		w.podWithStaticAddresses("default", "nowhere", 0, "", ""):          "node node1 has no subnet",
	} {
		w.assertCallFails(w.nodeOf(pod), w.prepareAdd(pod, w.lan), types.ErrInvalidNetworkConfig, want)
		w.waitForReport(w.nodeOf(pod), w.traceArgs(pod, 0), "observed:", want)
		w.must(w.Delete("pod", pod.Namespace, pod.Name))
	}
}

// testReturnOnAnotherNode starts the pod again before its old node makes the DEL, so that the server still has the old lease,
// and the old logical port is gone. The pod then returns once more, after a DEL.
func (w layer3World) testReturnOnAnotherNode() {
	old := w.attach("mover", 1, true)
	w.waitForLeases(old, old.addr.String())
	w.must(w.Delete("pod", "default", "mover"))
	w.waitForRow("Logical_Switch_Port", "name", podnet.PortName("default/lan", "default", "mover"), false)
	now := w.attach("mover", 2, true)
	if now.mac.String() != old.mac.String() {
		w.t.Fatalf("the pod has the MAC address %s, and had %s", now.mac, old.mac)
	}
	w.waitForReachable(now.addr.String())
	w.callCNI(1, w.Attach("DEL", old.pod, w.lan, old.netns))
	w.waitForLeases(now, now.addr.String())
	w.callCNI(2, w.Attach("DEL", now.pod, w.lan, now.netns))
	w.must(w.Delete("pod", "default", "mover"))
	w.waitForLeases(now)
	back := w.attach("mover", 1, true)
	w.waitForLeases(back, back.addr.String())
}

func (w layer3World) testNodeSubnetEdits(pods []overlayPod) {
	w.setNodeSubnets(map[string]string{"nod1": "10.50.1.0/24", "node2": "10.50.2.0/24", "node3": "10.50.3.0/24"})
	w.waitForReport(0, w.traceNetworkArgs("lan"), "names nod1, but the cluster has no such node")

	w.setNodeSubnets(map[string]string{"node1": "10.50.1.0/24", "node2": "10.50.2.0/24", "node3": "10.50.3.0/24"})
	w.waitForNetworkVerdicts("lan", "failed ok ok")
	w.waitForReport(0, w.traceNetworkArgs("lan"), "on node node1", "has no scope for the node's subnet, 10.50.1.0/24")

	w.setNodeSubnets(map[string]string{"node2": "10.50.2.0/24", "node3": "10.50.4.0/24"})
	w.waitForProblem("networkattachmentdefinition.default.lan", "ConflictingNetworkConfig", "nodeSubnets[node3] can't be 10.50.4.0/24")
	for _, p := range pods {
		w.waitForReachable(p.addr.String())
		w.waitForRenewal(p)
	}
	w.setNodeSubnets(map[string]string{"node2": "10.50.2.0/24", "node3": "10.50.3.0/24"})
	w.waitForNetworkVerdicts("lan", "ok ok ok")
}

func (w layer3World) testRestarts(pods []overlayPod) {
	routes := func() string { return w.nbctl("list", "Logical_Router_Static_Route") }
	before := routes()
	w.must(w.StopController(0, syscall.SIGKILL))
	w.must(w.StartController())
	for node := range w.Lab.Nodes {
		w.must(w.StopNode(node, syscall.SIGKILL))
		w.must(w.StartNode(w.t.Context(), node))
	}
	for _, p := range pods {
		w.waitForRenewal(p)
		w.waitForReachable(p.addr.String())
	}
	w.waitForPing(pods[1].netns, pods[0].addr.String())
	if now := routes(); now != before {
		w.t.Errorf("the restarts have changed the routes from\n%s\nto\n%s", before, now)
	}
}

//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// noGateway is the node of TestSiteOverlayTrace that has the pods. The two before it are gateway nodes.
const noGateway = 2

// TestSiteOverlayTrace takes away one thing after the other that a layer2 network needs. "trace" must name each.
func TestSiteOverlayTrace(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newOverlay(t, site.Options{Lab: lab.Options{Nodes: 3, OverlayGateways: 2}})
	_, addr := resultAddresses(t, w.callCNI(noGateway, w.prepareAdd(w.podWithStaticAddresses("default", "web", noGateway, "", ""), w.lan)))
	w.waitForHealthyOverlayTrace()
	w.waitForReport(noGateway, []string{"status", w.sourceFlag}, addr.String(), "bound")

	for _, fault := range []struct {
		name string
		test func(*world)
	}{
		{"packets", (*world).testOverlayPackets},
		{"no server", (*world).testWithoutServer},
		{"no scope", (*world).testWithoutScope},
		{"no route", (*world).testWithoutRoute},
		{"server identifier", (*world).testOtherServerID},
		{"subnet mask", (*world).testWrongMask},
		{"router option", (*world).testWrongRouter},
		{"next hop", (*world).testSilentNextHop},
		{"bridge mapping", (*world).testWithoutMapping},
		{"gateway nodes", (*world).testOtherGateways},
		{"refused", (*world).testRejectedNetwork},
	} {
		w.runSubtest(fault.name, fault.test)
		w.must(w.Lab.DHCP.Stop())
		w.must(w.Lab.DHCP.Start(t.Context()))
		w.must(w.PutNetwork(w.lan))
		w.waitForHealthyOverlayTrace()
	}
}

func (w *world) overlayTraceCommand(pod string, args ...string) *exec.Cmd {
	args = w.traceArgsOn(noGateway, pod, 0, args...)
	cmd := w.Lab.Nodes[noGateway].Command(w.t.Context(), w.binary("ovn-dhcp-ipam"), args...)
	cmd.Env = append(cmd.Environ(), w.Lab.Nodes[noGateway].Zone.Env()...)
	return cmd
}

// waitForHealthyOverlayTrace waits until "trace" finds nothing wrong, and lists what the site must provide.
func (w *world) waitForHealthyOverlayTrace() {
	w.t.Helper()
	w.eventually(func() string {
		out, err := w.overlayTraceCommand("web").CombinedOutput()
		for _, want := range []string{"node1 is active; standby: node2", "all in order\n", "a route to 10.50.0.0/24 through 10.1.192.50"} {
			if err != nil || !strings.Contains(unwrapped(string(out)), want) {
				return fmt.Sprintf("want %q: %v:\n%s", want, err, out)
			}
		}
		return ""
	})
}

// waitForFinding waits until "trace" has a finding whose evidence contains want's, with no failure before it.
func (w *world) waitForFinding(pod string, want assess.Row, args ...string) {
	w.t.Helper()
	w.eventually(func() string {
		data, _ := w.overlayTraceCommand(pod, append(args, "-o", "json")...).Output() // it fails if something is wrong
		var all []struct{ Findings, Packets []assess.Row }
		if err := json.Unmarshal(data, &all); err != nil || len(all) != 1 {
			return fmt.Sprintf("%v:\n%s", err, data)
		}
		for _, list := range [][]assess.Row{all[0].Findings, all[0].Packets} {
			i := slices.IndexFunc(list, func(f assess.Row) bool { return f.Place == want.Place })
			if i >= 0 && assess.Stop(list[:i]) == nil && list[i].Verdict == want.Verdict && strings.Contains(list[i].Evidence, want.Evidence) {
				return ""
			}
		}
		return fmt.Sprintf("want %+v:\n%s", want, data)
	})
}

func traceRow(verdict assess.Verdict, place, evidence string) assess.Row {
	return assess.Row{Verdict: verdict, Place: place, Evidence: evidence}
}

func (w *world) waitForNoOfferFinding() {
	w.t.Helper()
	w.waitForFinding("web", traceRow(assess.Warning, "DHCP server", "no offer comes from 10.2.0.2 through the relay"))
}

// testOverlayPackets has ovn-trace follow packets. A policy that denies everything must stop only the echo request.
func (w *world) testOverlayPackets() {
	leaves, arp, echo := "would leave OVN through lan_ovn_layer2_uplink_to_site", "is answered by OVN", "reaches the router"
	if w.hasZonePerNode() {
		leaves, arp, echo = "would leave the zone", "leaves the zone", "leaves the zone"
	} else {
		w.waitForFinding("web", traceRow(assess.OK, "DHCPOFFER", "would reach the pod"), "--packet")
	}
	w.waitForFinding("web", traceRow(assess.OK, "ARP request", "answered by 10.50.0.1 at 0a:58:0a:32:00:01; it "+arp), "--packet")
	w.waitForFinding("web", traceRow(assess.OK, "ICMP echo request", "answered by 10.50.0.1; it "+echo), "--packet")
	w.waitForFinding("web", traceRow(assess.OK, "DHCPDISCOVER", leaves), "--packet")
	w.waitForFinding("web", traceRow(assess.OK, "renewal", leaves), "--packet")

	w.apply(policyYAML("nothing", "{podSelector: {}, policyTypes: [Ingress, Egress]}"))
	defer w.deleteObject("MultiNetworkPolicy", "default", "nothing")
	w.waitForFinding("web", traceRow(assess.Failed, "ICMP echo request", "OVN drops it, in table ls_in_acl"), "--packet")
	out, _ := w.overlayTraceCommand("web", "--packet").Output() // it fails
	report := unwrapped(string(out))
	if strings.Count(report, leaves) != 2 || !w.hasZonePerNode() && !strings.Contains(report, "would reach the pod") {
		w.t.Errorf("the policy stops DHCP:\n%s", out)
	}
}

// testWithoutServer has a pod wait for its first lease until the server is back.
func (w *world) testWithoutServer() {
	w.must(w.Lab.DHCP.Stop())
	call := w.prepareAdd(w.podWithStaticAddresses("default", "waiting", noGateway, "", ""), w.lan)
	added := make(chan error, 1)
	go func() {
		_, err := w.CNI(w.t.Context(), noGateway, call)
		added <- err
	}()
	w.waitForFinding("waiting", traceRow(assess.Failed, "DHCP server", "no offer comes from 10.2.0.2 through the relay"))
	w.must(w.Lab.DHCP.Start(w.t.Context()))
	w.must(<-added)
}

func (w *world) testWithoutScope() {
	w.startPageServer(lab.ServerDnsmasq, "10.50.0.", "10.51.0.")
	w.waitForNoOfferFinding()
}

func (w *world) testWithoutRoute() {
	route := func(verb string) {
		o := w.Lab.Overlay
		w.must(runCommand(w.Lab.InPhys(w.t.Context(), "ip", "route", verb, o.Subnet.String(), "via", o.Uplink.Addr().String())))
	}
	route("del")
	defer route("add")
	w.waitForFinding("web", traceRow(assess.Failed, "gateway", "the physical network has no route back"))
}

func (w *world) testOtherServerID() {
	w.startPageServer(lab.ServerKea, `{"name": "routers"`, `{"name": "dhcp-server-identifier", "data": "10.2.0.3"}, {"name": "routers"`)
	w.waitForFinding("web", traceRow(assess.Warning, "DHCP server", "receives a reply with the server identifier 10.2.0.3"), w.nodeSockets(noGateway))
	log, err := os.ReadFile(filepath.Join(w.Lab.Nodes[0].Dir, "ovn-controller.log"))
	w.must(err)
	if !strings.Contains(string(log), "DHCP_RELAY_RESP: server identifier mismatch") {
		w.t.Errorf("ovn-controller doesn't drop the reply for the reason that trace names:\n%s", log)
	}
}

// testWrongMask has a pod ask a server whose scope is too large.
func (w *world) testWrongMask() {
	w.startPageServer(lab.ServerDnsmasq, "255.255.255.0", "255.255.0.0")
	w.waitForFinding("web", traceRow(assess.Warning, "scope", "new client has the wrong subnet mask"))
	call := w.prepareAdd(w.podWithStaticAddresses("default", "wide", noGateway, "", ""), w.lan)
	w.assertCallFails(noGateway, call, types.ErrInternal, "offers the netmask 255.255.0.0")
	w.waitForFinding("wide", traceRow(assess.Failed, "scope", "offer has the wrong subnet mask"))
}

// testWrongRouter has a pod lease from a scope whose router doesn't exist.
func (w *world) testWrongRouter() {
	w.startPageServer(lab.ServerDnsmasq, ",10.50.0.1\n", ",10.50.0.254\n", "/0,10.50.0.1,", "/0,10.50.0.254,")
	call := w.prepareAdd(w.podWithStaticAddresses("default", "misled", noGateway, "", ""), w.lan)
	w.callCNI(noGateway, call)
	w.waitForFinding("misled", traceRow(assess.Failed, "scope", "wrong router option: 10.50.0.254 instead of 10.50.0.1"))
	call.Command = "DEL"
	w.callCNI(noGateway, call)
}

func (w *world) testSilentNextHop() {
	w.must(w.PutNetwork(w.relayWith("nextHop", "10.1.192.9")))
	w.waitForFinding("web", traceRow(assess.Failed, "next hop", "no answer to ARP from 10.1.192.9"))
	if !w.hasZonePerNode() { // otherwise ovn-trace doesn't get to the router
		w.waitForFinding("web", traceRow(assess.Warning, "DHCPDISCOVER", "no MAC address for its next hop"), "--packet")
	}
}

// testWithoutMapping takes the bridge mapping from one gateway node after the other. The network works until both lack
// it.
func (w *world) testWithoutMapping() {
	const key = "external_ids:ovn-bridge-mappings"
	mappings := w.vsctl(0, "get", "Open_vSwitch", ".", key)
	w.vsctl(0, "set", "Open_vSwitch", ".", key+"=other:br-ex")
	w.waitForFinding("web", traceRow(assess.Warning, "bridge mapping", "the controller passes over node1"))
	w.waitForFinding("web", traceRow(assess.OK, "gateway node", "node2 is active"))
	w.vsctl(1, "set", "Open_vSwitch", ".", key+"=other:br-ex")
	w.waitForFinding("web", traceRow(assess.Failed, "bridge mapping", "the active gateway node, node1, has no bridge mapping"))
	w.vsctl(0, "set", "Open_vSwitch", ".", key+"="+mappings)
	w.waitForFinding("web", traceRow(assess.Warning, "bridge mapping", "the controller passes over node2"))
	w.vsctl(1, "set", "Open_vSwitch", ".", key+"="+mappings)
}

func (w *world) testOtherGateways() {
	w.must(w.PutNetwork(w.relayWith("nodes", []string{"node9", "node2"})))
	w.waitForFinding("web", traceRow(assess.Warning, "gateway node", "node2 is active; OVN has a chassis for only 1 of the 2"))
	w.must(w.PutNetwork(w.relayWith("nodes", []string{"node9"})))
	w.waitForFinding("web", traceRow(assess.Failed, "gateway node", "no gateway node has the uplink's port"))
}

// testRejectedNetwork has a second NAD that gives the network another server.
func (w *world) testRejectedNetwork() {
	other := w.relayWith("server", "10.2.0.3")
	other.Name = "other"
	w.must(w.PutNetwork(other))
	pod := w.podWithStaticAddresses("default", "refused", noGateway, "", "")
	pod.Annotations[podnet.SelectionAnnotation] = other.Name
	w.must(w.PutPod(pod))
	w.waitForFinding("refused", traceRow(assess.Failed, "network", "ipam.relay.server"))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// tenantWorld is a site with a network on which a victim has a pod. A tenant of another
// namespace has a NAD for the same network.
type tenantWorld struct {
	*world
	victim *member
	// named is the NAD of the victim. It sets the DHCP client identifier of its pods.
	named site.Network
	// uplink is the second node's port on the physical network. The other tenant's pods are on that node.
	uplink *station
	marks  byte
}

func newTenantWorld(t *testing.T) *tenantWorld {
	t.Helper()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--dhcp-option=option:dns-server,10.1.192.9"}}})
	x := &tenantWorld{world: w, named: w.lanWith(map[string]any{"ipam": map[string]any{
		"type": "dhcp", "provide": []any{map[string]any{"option": "dhcp-client-identifier", "value": "victim"}},
	}})}
	x.named.Name = "named"
	w.must(w.PutNetwork(x.named))
	x.victim = x.attachTenantPod("default", "victim", 0, x.named)
	x.uplink = w.openStationIn(w.Lab.PhysNetns(), w.Lab.Nodes[1].Name, nil, netip.Addr{})
	return x
}

// prepareTenantPod creates a pod, and returns it with the ADD that attaches it.
func (x *tenantWorld) prepareTenantPod(namespace, name string, node int, n site.Network, change func(*corev1.Pod)) (*corev1.Pod, site.Call) {
	x.t.Helper()
	pod := x.Pod(namespace, name, node, "uid-"+name)
	if change != nil {
		change(pod)
	}
	x.must(x.PutPod(pod))
	return pod, x.Attach("ADD", pod, n, x.addNetns("sandbox-"+name))
}

// attachTenantPod creates a pod and attaches it.
func (x *tenantWorld) attachTenantPod(namespace, name string, node int, n site.Network) *member {
	x.t.Helper()
	pod, call := x.prepareTenantPod(namespace, name, node, n, nil)
	mac, addr := resultAddresses(x.t, x.callCNI(node, call))
	return &member{x.openStation(call.ContainerID, "net1", mac, addr.Addr()), pod}
}

// putForeignNAD creates a NAD for the same network, with some changes, in another namespace.
func (x *tenantWorld) putForeignNAD(n site.Network, changes map[string]any) site.Network {
	x.t.Helper()
	n.Namespace, n.Name, n.Config = "evil", "lan", maps.Clone(n.Config)
	maps.Copy(n.Config, changes)
	x.must(x.PutNetwork(n))
	return n
}

// sendAndListPassed returns which frames of a pod leave its node. It sends an ARP probe after them, which every port
// lets pass.
func (x *tenantWorld) sendAndListPassed(from *station, frames map[string][]byte) []string {
	x.t.Helper()
	x.marks++
	marker := arpFrame(broadcast, from.mac, from.mac, netip.IPv4Unspecified(), netip.AddrFrom4([4]byte{198, 51, 100, x.marks}))
	return x.sendAndCollect(from, frames, marker, map[string]*station{"": x.uplink}, func(string, []byte) {})[""]
}

// othersRequestCount returns how many REQUESTs the DHCP server has logged that are not the victim's. It may answer
// retransmissions of the victim after the victim's ADD has returned.
func (x *tenantWorld) othersRequestCount() (n int) {
	for line := range strings.Lines(x.Lab.DHCP.Log()) {
		if strings.Contains(line, "DHCPREQUEST") && !strings.Contains(line, x.victim.mac.String()) {
			n++
		}
	}
	return n
}

// serverLogCount returns how often the DHCP server has logged a text.
func (x *tenantWorld) serverLogCount(text string) int { return strings.Count(x.Lab.DHCP.Log(), text) }

// TestTenants has a tenant try to get what another one's pod has. That pod pings its gateway all
// the time, and must not be disturbed.
func TestTenants(t *testing.T) {
	t.Parallel()
	x := newTenantWorld(t)
	stop := x.startLosslessPings(x.victim.netnsName(), x.Lab.Phys.Gateway)
	t.Run("client identifier", func(t *testing.T) { x.forSubtest(t).testClientIdentifier() })
	t.Run("station's MAC address", func(t *testing.T) { x.forSubtest(t).testHostMAC() })
	t.Run("port without an address", func(t *testing.T) { x.forSubtest(t).testPodWithoutAddress() })
	t.Run("label of a virtual machine", func(t *testing.T) { x.forSubtest(t).testVMLabel() })
	t.Run("another one's network", func(t *testing.T) { x.forSubtest(t).testNetworkRedefinition() })
	stop()
	if diff := x.victimPortMismatch(); diff != "" {
		t.Errorf("in the end:\n%s", diff)
	}
}

// forSubtest returns a copy of x for a subtest.
func (x *tenantWorld) forSubtest(t *testing.T) *tenantWorld {
	w, y := *x.world, *x
	w.t, y.world = t, &w
	return &y
}

func (m *member) netnsName() string { return "sandbox-" + m.pod.Name }

// victimPortMismatch describes how the victim's port differs from what it should be.
func (x *tenantWorld) victimPortMismatch() string {
	x.t.Helper()
	port, want := podnet.PortName("default/named", "default", "victim"), x.victim.mac.String()+" "+x.victim.addr.String()
	return cmp.Diff([]string{want, want}, []string{x.nbctl("lsp-get-addresses", port), x.nbctl("lsp-get-port-security", port)})
}

// testClientIdentifier has pods use the victim's DHCP client identifier: one on purpose, and one because its NAD
// gives all pods the same. Both ADDs must fail without a REQUEST to the DHCP server.
func (x *tenantWorld) testClientIdentifier() {
	evil := x.putForeignNAD(x.named, nil)
	_, call := x.prepareTenantPod("evil", "mallory", 1, evil, nil)
	_, second := x.prepareTenantPod("default", "second", 1, x.named, nil)
	before := x.snapshot(1)
	asked, given, declined := x.othersRequestCount(), x.serverLogCount("DHCPRELEASE"), x.serverLogCount("DHCPDECLINE")
	for _, c := range []site.Call{call, second} {
		x.assertCallFails(1, c, 11, `DHCP client identifier "victim" is in use on network "lan" by pod default/victim`)
	}
	x.waitForCleanup(1, before)
	if x.othersRequestCount() != asked || x.serverLogCount("DHCPRELEASE") != given || x.serverLogCount("DHCPDECLINE") != declined {
		x.t.Errorf("the DHCP server has heard of it:\n%s", x.Lab.DHCP.Log())
	}
}

// testHostMAC has pods ask for the MAC addresses of the gateway and the DNS server, which must be refused.
func (x *tenantWorld) testHostMAC() {
	const resolver = "02:00:00:00:00:53"
	x.addNetns("resolver")
	x.must(x.Lab.JoinPhys(x.t.Context(), "resolver", "eth0"))
	x.runIn("resolver", "ip", "link", "set", "eth0", "address", resolver, "up")
	x.runIn("resolver", "ip", "addr", "add", "10.1.192.9/24", "dev", "eth0")
	outside := x.openStationIn(x.Lab.PhysNetns(), x.Lab.Phys.Bridge, nil, netip.Addr{})
	for _, station := range []struct{ name, mac, role string }{
		{"gateway", outside.conn.LocalAddr().String(), "gateway, " + x.Lab.Phys.Gateway.String()},
		{"resolver", resolver, "DNS server, 10.1.192.9"},
	} {
		for node := range 2 {
			_, call := x.prepareTenantPod("default", fmt.Sprint("false-", station.name, node), node, x.lan, func(pod *corev1.Pod) {
				pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"name":"lan","mac":"` + station.mac + `"}]`}
			})
			before := x.snapshot(node)
			x.assertCallFails(node, call, 7, "MAC address "+station.mac+" is already in use on network lan by the "+station.role)
			x.waitForCleanup(node, before)
		}
	}
	_, call := x.prepareTenantPod("default", "honest", 1, x.lan, func(pod *corev1.Pod) {
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"name":"lan","mac":"02:00:00:00:00:66"}]`}
	})
	if mac, _ := resultAddresses(x.t, x.callCNI(1, call)); mac.String() != "02:00:00:00:00:66" {
		x.t.Errorf("a pod that asks for an address that is free has %s", mac)
	}
}

// TestGatewayMACWithoutOffer has a pod ask for the gateway's MAC address where the DHCP server offers nothing to
// strangers, on a node without a lease. Another node's pod shows who the gateway is. Nothing may be sent as the
// gateway.
func TestGatewayMACWithoutOffer(t *testing.T) {
	t.Parallel()
	known := podnet.DeriveMAC("site", "default", "victim", "default/lan").String()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--dhcp-host=" + known + ",set:ours", "--dhcp-ignore=tag:!known"}}})
	x := &tenantWorld{world: w}
	x.attachTenantPod("default", "victim", 0, w.lan)
	gateway := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, netip.Addr{}).conn.LocalAddr().String()
	_, call := x.prepareTenantPod("default", "false-gateway", 1, w.lan, func(pod *corev1.Pod) {
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"name":"lan","mac":"` + gateway + `"}]`}
	})
	before := w.snapshot(1)
	w.assertCallFails(1, call, 7, "MAC address "+gateway+" is already in use on network lan by the gateway, "+w.Lab.Phys.Gateway.String())
	w.waitForCleanup(1, before)
	if n := x.serverLogCount("DHCPDISCOVER(br0) " + gateway); n > 0 {
		t.Errorf("the pod has asked for an address %d times, as the gateway", n)
	}
}

// framesFrom returns frames from a MAC address, with the IP address addr and with forged ones.
func (x *tenantWorld) framesFrom(mac net.HardwareAddr, addr netip.Addr) map[string][]byte {
	host, nobody := x.Lab.Phys.Host, netip.IPv4Unspecified()
	return map[string][]byte{
		"ARP":                    arpFrame(broadcast, mac, mac, addr, host(201)),
		"ARP of the victim":      arpFrame(broadcast, mac, mac, x.victim.addr, host(202)),
		"ARP of the gateway":     arpFrame(broadcast, mac, mac, x.Lab.Phys.Gateway, host(203)),
		"ARP of somebody":        arpFrame(broadcast, mac, mac, host(77), host(204)),
		"packet":                 udpFrame(broadcast, mac, addr, broadcastIPv4, [2]uint16{9, 9}, "as "+addr.String()),
		"packet of the victim":   udpFrame(broadcast, mac, x.victim.addr, broadcastIPv4, [2]uint16{9, 9}, "as the victim"),
		"packet of somebody":     udpFrame(broadcast, mac, host(77), broadcastIPv4, [2]uint16{9, 9}, "as somebody"),
		"packet of nobody":       udpFrame(broadcast, mac, nobody, broadcastIPv4, [2]uint16{9, 9}, "as nobody"),
		"packet of IPv6":         udp6Frame(mac, "IPv6"),
		"neighbour discovery":    neighborAdvertisementFrame(mac, mac, netip.MustParseAddr("fe80::bad")),
		"DHCP of a client":       udpFrame(broadcast, mac, nobody, broadcastIPv4, [2]uint16{68, 67}, "discover"),
		"DHCP of a server":       offerFrame(broadcast, mac, addr, "offer"),
		"probe for an address":   arpFrame(broadcast, mac, mac, nobody, host(205)),
		"packet as the victim's": udpFrame(broadcast, x.victim.mac, x.victim.addr, broadcastIPv4, [2]uint16{9, 9}, "with the victim's MAC address"),
	}
}

// testPodWithoutAddress checks what a pod can send while its ADD waits for a silent DHCP server.
func (x *tenantWorld) testPodWithoutAddress() {
	x.must(x.Lab.DHCP.Stop())
	pod, call := x.prepareTenantPod("default", "early", 1, x.lan, nil)
	ctx, cancel := context.WithCancel(x.t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := x.CNI(ctx, 1, call)
		ended <- err
	}()
	port := podnet.PortName("default/lan", "default", pod.Name)
	x.eventually(func() string {
		if x.vsctl(1, "--bare", "--columns=name", "find", "Interface", "external_ids:iface-id="+port, "external_ids:ovn-installed=true") == "" {
			return "the pod's port is not installed"
		}
		return ""
	})
	mac := podnet.DeriveMAC("site", "default", pod.Name, "default/lan")
	got := x.sendAndListPassed(x.openStation(call.ContainerID, "net1", mac, netip.Addr{}), x.framesFrom(mac, x.Lab.Phys.Host(88)))
	if diff := cmp.Diff([]string{"DHCP of a client", "probe for an address"}, got); diff != "" {
		x.t.Errorf("what a pod without an address can send (-want +got):\n%s", diff)
	}
	cancel()
	if err := <-ended; err == nil {
		x.t.Error("the pod has got an address")
	}
	x.must(x.Lab.DHCP.Start(x.t.Context()))
}

// testVMLabel gives a plain pod the label of a virtual machine. Even so, it must not be able to forge addresses.
func (x *tenantWorld) testVMLabel() {
	_, call := x.prepareTenantPod("default", "pretender", 1, x.lan, func(pod *corev1.Pod) {
		pod.Labels = map[string]string{"vm.kubevirt.io/name": "pretender"}
	})
	mac, addr := resultAddresses(x.t, x.callCNI(1, call))
	port := podnet.PortName("default/lan", "default", "pretender")
	x.waitForPortAddresses(port, mac.String()+" "+addr.Addr().String())
	x.nbctl("--wait=hv", "sync")
	got := x.sendAndListPassed(x.openStation(call.ContainerID, "net1", mac, addr.Addr()), x.framesFrom(mac, addr.Addr()))
	if diff := cmp.Diff([]string{"ARP", "DHCP of a client", "packet", "probe for an address"}, got); diff != "" {
		x.t.Errorf("what an open port lets pass (-want +got):\n%s", diff)
	}
}

// testNetworkRedefinition deletes the victim's NADs, and has another tenant's NAD define the network
// differently. The network must stay as it is.
func (x *tenantWorld) testNetworkRedefinition() {
	x.putForeignNAD(x.lan, nil)
	for _, name := range []string{"lan", "named"} {
		x.must(x.Delete("nad", "default", name))
	}
	x.waitForProblem("pod.default.victim", "NetworkUnusable", "")
	x.putForeignNAD(x.lan, map[string]any{"vlanID": 77})
	x.waitForProblem("networkattachmentdefinition.evil.lan", "ConflictingNetworkConfig", "")
	if tag := x.nbctl("get", "Logical_Switch_Port", podnet.LocalnetPortName("lan"), "tag_request"); tag != "[]" {
		x.t.Errorf("the network is on VLAN %s", tag)
	}
	x.must(x.PutNetwork(x.lan))
	x.must(x.PutNetwork(x.named))
	x.eventually(func() string {
		if out := x.runReport(0, "status", "--problems", "-o", "wide", x.sourceFlag); strings.Contains(out, "NetworkUnusable") {
			return out
		}
		return ""
	})
	if diff := x.victimPortMismatch(); diff != "" {
		x.t.Errorf("when the NADs are there again:\n%s", diff)
	}
}

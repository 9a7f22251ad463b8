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

// tenants is a site with a network on which a victim has a pod. A tenant of another
// namespace has a NAD for the same network.
type tenants struct {
	*world
	victim *member
	// named is the NAD of the victim. It sets the DHCP client identifier of its pods.
	named site.Network
	// uplink is the second node's port on the physical network. The other tenant's pods are on that node.
	uplink *station
	marks  byte
}

func newTenants(t *testing.T) *tenants {
	t.Helper()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--dhcp-option=option:dns-server,10.1.192.9"}}})
	x := &tenants{world: w, named: w.lanWith(map[string]any{"ipam": map[string]any{
		"type": "dhcp", "provide": []any{map[string]any{"option": "dhcp-client-identifier", "value": "victim"}},
	}})}
	x.named.Name = "named"
	w.must(w.PutNetwork(x.named))
	x.victim = x.attached("default", "victim", 0, x.named)
	x.uplink = w.stationIn(w.Lab.PhysNetns(), w.Lab.Nodes[1].Name, nil, netip.Addr{})
	return x
}

// tenant creates a pod, and returns it with the ADD that attaches it.
func (x *tenants) tenant(namespace, name string, node int, n site.Network, change func(*corev1.Pod)) (*corev1.Pod, site.Call) {
	x.t.Helper()
	pod := x.Pod(namespace, name, node, "uid-"+name)
	if change != nil {
		change(pod)
	}
	x.must(x.PutPod(pod))
	return pod, x.Attach("ADD", pod, n, x.netns("sandbox-"+name))
}

// attached creates a pod and attaches it.
func (x *tenants) attached(namespace, name string, node int, n site.Network) *member {
	x.t.Helper()
	pod, call := x.tenant(namespace, name, node, n, nil)
	mac, addr := address(x.t, x.cni(node, call))
	return &member{x.station(call.ContainerID, "net1", mac, addr.Addr()), pod}
}

// evil creates a NAD for the same network, with some changes, in another namespace.
func (x *tenants) evil(n site.Network, changes map[string]any) site.Network {
	x.t.Helper()
	n.Namespace, n.Name, n.Config = "evil", "lan", maps.Clone(n.Config)
	maps.Copy(n.Config, changes)
	x.must(x.PutNetwork(n))
	return n
}

// passes returns which frames of a pod leave its node. It sends an ARP probe after them, which every port lets
// pass.
func (x *tenants) passes(from *station, frames map[string][]byte) []string {
	x.t.Helper()
	x.marks++
	marker := arp(broadcast, from.mac, from.mac, netip.IPv4Unspecified(), netip.AddrFrom4([4]byte{198, 51, 100, x.marks}))
	return x.arrivals(from, frames, marker, map[string]*station{"": x.uplink}, func(string, []byte) {})[""]
}

// said returns how often the DHCP server has logged a text.
func (x *tenants) said(text string) int { return strings.Count(x.Lab.DHCP.Log(), text) }

// TestTenants has a tenant try to get what another one's pod has. That pod pings its gateway all
// the time, and must not be disturbed.
func TestTenants(t *testing.T) {
	t.Parallel()
	x := newTenants(t)
	stop := x.pinging(x.victim.netnsName(), x.Lab.Phys.Gateway)
	t.Run("client identifier", func(t *testing.T) { x.in1(t).clientIdentifier() })
	t.Run("station's MAC address", func(t *testing.T) { x.in1(t).stationMAC() })
	t.Run("port without an address", func(t *testing.T) { x.in1(t).withoutAddress() })
	t.Run("label of a virtual machine", func(t *testing.T) { x.in1(t).label() })
	t.Run("another one's network", func(t *testing.T) { x.in1(t).network() })
	stop()
	if diff := x.victimHas(); diff != "" {
		t.Errorf("in the end:\n%s", diff)
	}
}

// in1 returns a copy of x for a subtest.
func (x *tenants) in1(t *testing.T) *tenants {
	w, y := *x.world, *x
	w.t, y.world = t, &w
	return &y
}

func (m *member) netnsName() string { return "sandbox-" + m.pod.Name }

// victimHas describes how the victim's port differs from what it should be.
func (x *tenants) victimHas() string {
	x.t.Helper()
	port, want := podnet.PortName("default/named", "default", "victim"), x.victim.mac.String()+" "+x.victim.addr.String()
	return cmp.Diff([]string{want, want}, []string{x.nbctl("lsp-get-addresses", port), x.nbctl("lsp-get-port-security", port)})
}

// clientIdentifier has pods use the victim's DHCP client identifier: one on purpose, and one because its NAD
// gives all pods the same. Both ADDs must fail without a REQUEST to the DHCP server.
func (x *tenants) clientIdentifier() {
	evil := x.evil(x.named, nil)
	_, call := x.tenant("evil", "mallory", 1, evil, nil)
	_, second := x.tenant("default", "second", 1, x.named, nil)
	before := x.snapshot(1)
	asked, given, declined := x.said("DHCPREQUEST"), x.said("DHCPRELEASE"), x.said("DHCPDECLINE")
	for _, c := range []site.Call{call, second} {
		x.refused(1, c, 11, `DHCP client identifier \"victim\" is in use on network \"lan\" by pod default/victim`)
	}
	x.nothingLeft(1, before)
	if x.said("DHCPREQUEST") != asked || x.said("DHCPRELEASE") != given || x.said("DHCPDECLINE") != declined {
		x.t.Errorf("the DHCP server has heard of it:\n%s", x.Lab.DHCP.Log())
	}
}

// stationMAC has pods ask for the MAC addresses of the gateway and the DNS server, which must be refused.
func (x *tenants) stationMAC() {
	const resolver = "02:00:00:00:00:53"
	x.netns("resolver")
	x.must(x.Lab.JoinPhys(x.t.Context(), "resolver", "eth0"))
	x.in("resolver", "ip", "link", "set", "eth0", "address", resolver, "up")
	x.in("resolver", "ip", "addr", "add", "10.1.192.9/24", "dev", "eth0")
	outside := x.stationIn(x.Lab.PhysNetns(), x.Lab.Phys.Bridge, nil, netip.Addr{})
	for _, station := range []struct{ name, mac, role string }{
		{"gateway", outside.conn.LocalAddr().String(), "gateway, " + x.Lab.Phys.Gateway.String()},
		{"resolver", resolver, "DNS server, 10.1.192.9"},
	} {
		for node := range 2 {
			_, call := x.tenant("default", fmt.Sprint("false-", station.name, node), node, x.lan, func(pod *corev1.Pod) {
				pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"name":"lan","mac":"` + station.mac + `"}]`}
			})
			before := x.snapshot(node)
			x.refused(node, call, 7, "MAC address "+station.mac+" is already in use on network lan by the "+station.role)
			x.nothingLeft(node, before)
		}
	}
	_, call := x.tenant("default", "honest", 1, x.lan, func(pod *corev1.Pod) {
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"name":"lan","mac":"02:00:00:00:00:66"}]`}
	})
	if mac, _ := address(x.t, x.cni(1, call)); mac.String() != "02:00:00:00:00:66" {
		x.t.Errorf("a pod that asks for an address that is free has %s", mac)
	}
}

// TestStationOfClosedNetwork has a pod ask for the gateway's MAC address where the DHCP server offers nothing to
// strangers, on a node without a lease. Another node's pod shows who the gateway is. Nothing may be sent as the
// gateway.
func TestStationOfClosedNetwork(t *testing.T) {
	t.Parallel()
	known := podnet.DeriveMAC("site", "default", "victim", "default/lan").String()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--dhcp-host=" + known + ",set:ours", "--dhcp-ignore=tag:!known"}}})
	x := &tenants{world: w}
	x.attached("default", "victim", 0, w.lan)
	gateway := w.stationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, netip.Addr{}).conn.LocalAddr().String()
	_, call := x.tenant("default", "false-gateway", 1, w.lan, func(pod *corev1.Pod) {
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: `[{"name":"lan","mac":"` + gateway + `"}]`}
	})
	before := w.snapshot(1)
	w.refused(1, call, 7, "MAC address "+gateway+" is already in use on network lan by the gateway, "+w.Lab.Phys.Gateway.String())
	w.nothingLeft(1, before)
	if n := x.said("DHCPDISCOVER(br0) " + gateway); n > 0 {
		t.Errorf("the pod has asked for an address %d times, as the gateway", n)
	}
}

// speaks returns frames from a MAC address, with the IP address addr and with forged ones.
func (x *tenants) speaks(mac net.HardwareAddr, addr netip.Addr) map[string][]byte {
	host, nobody := x.Lab.Phys.Host, netip.IPv4Unspecified()
	return map[string][]byte{
		"ARP":                    arp(broadcast, mac, mac, addr, host(201)),
		"ARP of the victim":      arp(broadcast, mac, mac, x.victim.addr, host(202)),
		"ARP of the gateway":     arp(broadcast, mac, mac, x.Lab.Phys.Gateway, host(203)),
		"ARP of somebody":        arp(broadcast, mac, mac, host(77), host(204)),
		"packet":                 udp(broadcast, mac, addr, everybody, [2]uint16{9, 9}, "as "+addr.String()),
		"packet of the victim":   udp(broadcast, mac, x.victim.addr, everybody, [2]uint16{9, 9}, "as the victim"),
		"packet of somebody":     udp(broadcast, mac, host(77), everybody, [2]uint16{9, 9}, "as somebody"),
		"packet of nobody":       udp(broadcast, mac, nobody, everybody, [2]uint16{9, 9}, "as nobody"),
		"packet of IPv6":         udp6(mac, "IPv6"),
		"neighbour discovery":    neighbor(mac, mac, netip.MustParseAddr("fe80::bad")),
		"DHCP of a client":       udp(broadcast, mac, nobody, everybody, [2]uint16{68, 67}, "discover"),
		"DHCP of a server":       offer(broadcast, mac, addr, "offer"),
		"probe for an address":   arp(broadcast, mac, mac, nobody, host(205)),
		"packet as the victim's": udp(broadcast, x.victim.mac, x.victim.addr, everybody, [2]uint16{9, 9}, "with the victim's MAC address"),
	}
}

// withoutAddress checks what a pod can send while its ADD waits for a silent DHCP server.
func (x *tenants) withoutAddress() {
	x.must(x.Lab.DHCP.Stop())
	pod, call := x.tenant("default", "early", 1, x.lan, nil)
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
	got := x.passes(x.station(call.ContainerID, "net1", mac, netip.Addr{}), x.speaks(mac, x.Lab.Phys.Host(88)))
	if diff := cmp.Diff([]string{"DHCP of a client", "probe for an address"}, got); diff != "" {
		x.t.Errorf("what a pod without an address can send (-want +got):\n%s", diff)
	}
	cancel()
	if err := <-ended; err == nil {
		x.t.Error("the pod has got an address")
	}
	x.must(x.Lab.DHCP.Start(x.t.Context()))
}

// label gives a plain pod the label of a virtual machine. Even so, it must not be able to forge addresses.
func (x *tenants) label() {
	_, call := x.tenant("default", "pretender", 1, x.lan, func(pod *corev1.Pod) {
		pod.Labels = map[string]string{"vm.kubevirt.io/name": "pretender"}
	})
	mac, addr := address(x.t, x.cni(1, call))
	port := podnet.PortName("default/lan", "default", "pretender")
	x.pinned(port, mac.String()+" "+addr.Addr().String())
	x.nbctl("--wait=hv", "sync")
	got := x.passes(x.station(call.ContainerID, "net1", mac, addr.Addr()), x.speaks(mac, addr.Addr()))
	if diff := cmp.Diff([]string{"ARP", "DHCP of a client", "packet", "probe for an address"}, got); diff != "" {
		x.t.Errorf("what an open port lets pass (-want +got):\n%s", diff)
	}
}

// network deletes the victim's NADs, and has another tenant's NAD define the network
// differently. The network must stay as it is.
func (x *tenants) network() {
	x.evil(x.lan, nil)
	for _, name := range []string{"lan", "named"} {
		x.must(x.Delete("nad", "default", name))
	}
	x.problem("pod.default.victim", "NetworkUnusable", "")
	x.evil(x.lan, map[string]any{"vlanID": 77})
	x.problem("networkattachmentdefinition.evil.lan", "ConflictingNetworkConfig", "")
	if tag := x.nbctl("get", "Logical_Switch_Port", podnet.LocalnetPortName("lan"), "tag_request"); tag != "[]" {
		x.t.Errorf("the network is on VLAN %s", tag)
	}
	x.must(x.PutNetwork(x.lan))
	x.must(x.PutNetwork(x.named))
	x.eventually(func() string { return x.problems("pod.default.victim").String() })
	if diff := x.victimHas(); diff != "" {
		x.t.Errorf("when the NADs are there again:\n%s", diff)
	}
}

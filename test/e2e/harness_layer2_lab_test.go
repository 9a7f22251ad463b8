//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// The nodes of a site with one gateway node.
const (
	withUplink    = 0
	withoutUplink = 1
)

// overlayRanges is a value of --static-ranges for an overlay, outside the pool of its DHCP server.
const overlayRanges = `- {network: lan, range: 10.50.0.10-10.50.0.49, subnet: 10.50.0.0/24, gateway: 10.50.0.1, namespaces: [default]}`

// openOverlayRanges is overlayRanges with a range that is open to adoption, for a namespace of its own.
const openOverlayRanges = overlayRanges + `
- {network: lan, range: 10.50.0.50-10.50.0.59, subnet: 10.50.0.0/24, gateway: 10.50.0.1, adopt: true, addressesPerNIC: 2, namespaces: [tenant]}`

// newOverlay starts a site whose network is a layer2 network. o must have gateway nodes.
func newOverlay(t *testing.T, o site.Options) *world {
	t.Helper()
	applyOverlayOptions(&o)
	return newWorld(t, o)
}

// applyOverlayOptions adds the overlay's static ranges unless o has others.
func applyOverlayOptions(o *site.Options) {
	if !slices.Contains(o.ControllerArgs, "--static-ranges") {
		o.ControllerArgs = append(o.ControllerArgs, "--static-ranges", overlayRanges)
	}
}

// joinOverlay makes the lab's overlay the world's network.
func (w *world) joinOverlay() {
	w.t.Helper()
	if len(w.Lab.Zones) > 1 && w.controlPlane == nil {
		for node := range w.Lab.Nodes {
			w.putZoneNode(node, false, corev1.ConditionTrue)
		}
	}
	w.lan = w.Overlay("lan")
	if w.Lab.Overlay.Layer3.IsValid() {
		w.lan = w.Layer3("lan")
	}
	w.must(w.PutNetwork(w.lan))
	w.waitForGatewayNode(w.Lab.Overlay.Gateways[0])
}

// waitForGatewayNode waits until the router's uplink is on a node.
func (w *world) waitForGatewayNode(n *lab.Node) {
	w.t.Helper()
	w.eventually(func() string {
		want, err := n.Zone.Sbctl(w.t.Context(), "get", "Chassis", n.Chassis, "_uuid")
		w.must(err)
		got, err := n.Zone.Sbctl(w.t.Context(), "--bare", "--columns=chassis", "find", "Port_Binding", "type=chassisredirect")
		w.must(err)
		if got != want {
			return fmt.Sprintf("the router's uplink is on chassis %q, not on %s (%s)", got, n.Name, want)
		}
		return ""
	})
}

// overlayServer is the DHCP server of an overlay.
type overlayServer interface {
	// Holder returns the MAC address that has leased an address; "" for none.
	Holder(addr netip.Addr) string
	// Granted grows whenever a lease of the address is granted or extended.
	Granted(addr netip.Addr) int
	Reserve(ctx context.Context, mac net.HardwareAddr, addr netip.Addr) error
	Start(ctx context.Context) error
	Stop() error
	Log() string
}

// overlayDnsmasq is the lab's dnsmasq as an overlayServer. hosts is its file of reservations.
type overlayDnsmasq struct {
	*lab.DHCPServer
	hosts string
}

func (d overlayDnsmasq) Holder(addr netip.Addr) string {
	leases, err := d.Leases()
	if err != nil {
		return err.Error()
	}
	for _, l := range leases {
		if l.Addr == addr {
			return l.MAC.String()
		}
	}
	return ""
}

func (d overlayDnsmasq) Granted(addr netip.Addr) int {
	return strings.Count(d.Log(), fmt.Sprintf("DHCPACK(eth0) %v ", addr))
}

func (d overlayDnsmasq) Reserve(_ context.Context, mac net.HardwareAddr, addr netip.Addr) error {
	if err := os.WriteFile(d.hosts, fmt.Appendf(nil, "%s,%s\n", mac, addr), 0o644); err != nil {
		return err
	}
	return d.Reload()
}

// overlayWorld is a world on an overlay whose server has clients renew after three seconds, and rebind after four.
type overlayWorld struct {
	*world
	server overlayServer
}

// newOverlayWorld starts a site with lab.ServerDnsmasq or lab.ServerKea.
func newOverlayWorld(t *testing.T, kind string, nodes, gateways int) overlayWorld {
	t.Helper()
	hosts := filepath.Join(t.TempDir(), "hosts")
	w := newOverlay(t, site.Options{ControllerArgs: []string{"--static-ranges", openOverlayRanges}, Lab: lab.Options{
		Nodes: nodes, OverlayGateways: gateways,
		LeaseTime: 2 * time.Minute, DNSMasqArgs: append([]string{"--dhcp-hostsfile=" + hosts}, quickRebindingArgs...),
	}})
	if kind == lab.ServerDnsmasq {
		return overlayWorld{w, overlayDnsmasq{w.Lab.DHCP, hosts}}
	}
	kea, err := w.Lab.Overlay.StartKea(t.Context(), 3*time.Second, 4*time.Second)
	w.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(kea.Log())
		}
	})
	return overlayWorld{w, kea}
}

// An overlayCase is a subtest. It makes pods of its own, and leaves the site working.
type overlayCase struct {
	name string
	test func(overlayWorld)
}

// runCases runs cases one after the other.
func (w overlayWorld) runCases(cases []overlayCase) {
	for _, c := range cases {
		w.t.Run(c.name, func(t *testing.T) {
			own := *w.world
			own.t = t
			c.test(overlayWorld{&own, w.server})
		})
	}
}

// overlayPod is a pod after its ADD.
type overlayPod struct {
	*station
	pod   *corev1.Pod
	node  int
	netns string
}

// attachLeasedPod adds a pod with the label app: NAME. It must have an address that the server has leased to it.
func (w overlayWorld) attachLeasedPod(name string, node int) overlayPod {
	w.t.Helper()
	p := w.attachPod(w.podWithStaticAddresses("default", name, node, "", ""))
	w.waitForHolder(p.addr, p.mac.String())
	return p
}

// attachPod creates a pod and makes its ADD.
func (w overlayWorld) attachPod(pod *corev1.Pod) overlayPod {
	w.t.Helper()
	node := w.nodeOf(pod)
	call := w.prepareAdd(pod, w.lan)
	mac, addr := resultAddresses(w.t, w.callCNI(node, call))
	if addr.Masked() != w.Lab.Overlay.Subnet {
		w.t.Fatalf("%s has %s, which is not of the overlay", pod.Name, addr)
	}
	return overlayPod{w.openStation(call.ContainerID, call.IfName, mac, addr.Addr()), pod, node, call.ContainerID}
}

// remove makes a pod's DEL, and deletes the pod.
func (w overlayWorld) remove(p overlayPod) {
	w.t.Helper()
	w.callCNI(p.node, w.Attach("DEL", p.pod, w.lan, p.netns))
	w.must(w.Delete("pod", p.pod.Namespace, p.pod.Name))
}

// waitForHolder waits until the server has leased an address to a MAC address. If mac is empty, it waits until the
// address is free.
func (w overlayWorld) waitForHolder(addr netip.Addr, mac string) {
	w.t.Helper()
	w.eventually(func() string {
		if got := w.server.Holder(addr); got != mac {
			return fmt.Sprintf("the server has leased %s to %q, want %q", addr, got, mac)
		}
		return ""
	})
}

// waitForExtensions waits until the server has extended a pod's lease twice more. The second request shows
// that the answer to the first one has arrived. The pod must not have lost its lease meanwhile.
func (w overlayWorld) waitForExtensions(p overlayPod) {
	w.t.Helper()
	before := w.server.Granted(p.addr)
	w.eventually(func() string {
		if n := w.server.Granted(p.addr) - before; n < 2 {
			return fmt.Sprintf("the lease of %s was extended %d times", p.pod.Name, n)
		}
		return ""
	})
	w.assertNoEvent(p.pod, "DHCPLeaseLost")
	w.waitForPodAddress(p.pod, p.netns, netip.PrefixFrom(p.addr, w.Lab.Overlay.Subnet.Bits()))
}

// routerMAC returns the MAC address at which a pod finds the overlay's router.
func (w overlayWorld) routerMAC(p overlayPod) net.HardwareAddr {
	w.t.Helper()
	router := w.Lab.Overlay.Router.String()
	w.waitForPing(p.netns, router)
	_, rest, _ := strings.Cut(w.runIn(p.netns, "ip", "neigh", "show", router), "lladdr ")
	text, _, _ := strings.Cut(rest, " ")
	mac, err := net.ParseMAC(text)
	w.must(err)
	return mac
}

// routerPrefix6 is the address of the site's router. Pods and guests have addresses of its prefix.
var routerPrefix6 = netip.MustParsePrefix("2001:db8:1::1/64")

// killNode has a node fail at once.
func (w overlayWorld) killNode(n *lab.Node) {
	w.t.Helper()
	w.must(n.StopController())
	for _, port := range n.Ports() {
		w.must(runCommand(w.Lab.InPhys(w.t.Context(), "ip", "link", "set", port, "down")))
	}
}

// testOverlayRejected adds a layer2 network to a site whose OVN can't relay DHCP. The NAD must be told why, and get no
// rows.
func (w *world) testOverlayRejected() {
	w.t.Helper()
	blue := w.lanWith(map[string]any{
		"name": "blue", "topology": "layer2", "subnets": "10.50.0.0/24",
		"ipam": map[string]any{"type": "dhcp", "relay": map[string]any{
			"server": "10.2.0.2", "address": "10.1.192.50/24", "nextHop": "10.1.192.1", "nodes": []string{"node1"},
		}},
	})
	blue.Name = "blue"
	w.must(w.PutNetwork(blue))
	w.waitForProblem("networkattachmentdefinition.default.blue", "InvalidNetworkConfig", "needs OVN 24.09 or later")
	if rows := w.nbctl("show"); strings.Contains(rows, "blue") {
		w.t.Errorf("the refused network has rows:\n%s", rows)
	}
}

// relayWith returns the world's network with another value in ipam.relay.
func (w *world) relayWith(key string, value any) site.Network {
	relay := maps.Clone(w.lan.Config["ipam"].(map[string]any)["relay"].(map[string]any))
	relay[key] = value
	return w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "relay": relay}})
}

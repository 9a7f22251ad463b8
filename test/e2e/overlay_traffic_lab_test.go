//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// carriesFullMTU sends packets that must not be fragmented. Those of the overlay's MTU must pass between the nodes,
// and to the site and back. The site must be told of a larger one.
func (w overlayWorld) carriesFullMTU() {
	o := w.Lab.Overlay
	near, far := w.leased("mtu-near", withUplink), w.leased("mtu-far", withoutUplink)
	full := fmt.Sprint("-s", o.MTU-28) // without the headers of IPv4 and ICMP
	w.pingEventually(near.netns, "-Mdo", full, far.addr.String())
	for _, p := range []overlayPod{near, far} {
		if link := w.in(p.netns, "ip", "-o", "link", "show", "net1"); !strings.Contains(link, fmt.Sprintf("mtu %d ", o.MTU)) {
			w.t.Errorf("interface of %s: %s", p.pod.Name, link)
		}
		w.pingEventually(p.netns, "-Mdo", full, w.Lab.Phys.Gateway.String())
		w.eventually(func() string {
			out, _ := o.InServer(w.t.Context(), "ping", "-c1", "-W1", "-Mdo", "-s1472", p.addr.String()).CombinedOutput() // it must fail
			if !strings.Contains(string(out), fmt.Sprintf("Frag needed and DF set (mtu = %d)", o.MTU)) {
				return fmt.Sprintf("1500 bytes from the site to %s: %s", p.pod.Name, out)
			}
			return ""
		})
		w.remove(p)
	}
}

// guards has a pod send from addresses of others, and send what only a DHCP server may.
func (w overlayWorld) guards() {
	o := w.Lab.Overlay
	mallory, near, far := w.leased("mallory", withoutUplink), w.leased("victim-near", withUplink), w.leased("victim-far", withoutUplink)
	discard := [2]uint16{9, 9}
	frames := map[string][]byte{
		"own source":        udp(broadcast, mallory.mac, mallory.addr, everybody, discard, "own source"),
		"free source":       udp(broadcast, mallory.mac, o.Host(60), everybody, discard, "free source"),
		"neighbour's":       udp(broadcast, mallory.mac, near.addr, everybody, discard, "neighbour's"),
		"offer":             offer(broadcast, mallory.mac, mallory.addr, "offer"),
		"offer as relay":    offer(broadcast, mallory.mac, o.Router, "offer as relay"),
		"offer as server":   offer(broadcast, mallory.mac, o.Server, "offer as server"),
		"unicast ACK, near": udp(near.mac, mallory.mac, mallory.addr, near.addr, [2]uint16{67, 68}, "unicast ACK, near"),
		"unicast ACK, far":  udp(far.mac, mallory.mac, mallory.addr, far.addr, [2]uint16{67, 68}, "unicast ACK, far"),
		"routed ACK, near":  udp(w.routerMAC(mallory), mallory.mac, mallory.addr, near.addr, [2]uint16{67, 68}, "routed ACK, near"),
		"routed ACK, far":   udp(w.routerMAC(mallory), mallory.mac, mallory.addr, far.addr, [2]uint16{67, 68}, "routed ACK, far"),
	}
	w.pingEventually(mallory.netns, near.addr.String()) // a tunnel may lose its first packet
	marker := udp(broadcast, mallory.mac, mallory.addr, everybody, discard, "marker")
	receivers := map[string]*station{"near": near.station, "far": far.station}
	got := w.arrivals(mallory.station, frames, marker, receivers, func(string, []byte) {}, "own source")
	for name := range receivers {
		if want := []string{"own source"}; !slices.Equal(got[name], want) {
			w.t.Errorf("the %s pod gets %q, want %q", name, got[name], want)
		}
	}
	for _, p := range []overlayPod{mallory, near, far} {
		w.remove(p)
	}
}

// routerMAC returns the MAC address at which a pod finds the overlay's router.
func (w overlayWorld) routerMAC(p overlayPod) net.HardwareAddr {
	w.t.Helper()
	router := w.Lab.Overlay.Router.String()
	w.pingEventually(p.netns, router)
	_, rest, _ := strings.Cut(w.in(p.netns, "ip", "neigh", "show", router), "lladdr ")
	text, _, _ := strings.Cut(rest, " ")
	mac, err := net.ParseMAC(text)
	w.must(err)
	return mac
}

// denies has a pod that is denied everything from its creation. It must still get its lease and renew it.
func (w overlayWorld) denies() {
	w.apply(policy("deny", "{podSelector: {matchLabels: {app: denied}}, policyTypes: [Ingress, Egress]}"))
	denied, peer := w.leased("denied", withoutUplink), w.leased("peer", withUplink)
	stations := map[string]*station{"denied": denied.station, "peer": peer.station}
	w.check("deny all", stations, map[string]bool{"peer>denied tcp/80": false, "denied>peer udp/53": false})
	w.answers(peer.addr.String())
	if err := w.checkNoPingReply(physicalNetwork, denied.addr.String()); err != nil {
		w.t.Errorf("the site must not reach the pod: %v", err)
	}
	w.awaitUnicastRenewals(denied)
	w.unapply("MultiNetworkPolicy", "default", "deny")
	w.check("without the policy", stations, map[string]bool{"peer>denied tcp/80": true, "denied>peer udp/53": true})
	w.answers(denied.addr.String())
	w.remove(denied)
	w.remove(peer)
}

// marksPackets has a NetworkQoS set the DSCP of one pod's packets.
func (w overlayWorld) marksPackets() {
	w.qos("app: marked", "{dscp: 46}")
	marked, plain := w.leased("marked", withoutUplink), w.leased("plain", withUplink)
	w.eventually(func() string { return w.marked(marked.station, plain.station, 46<<2) })
	if why := w.marked(plain.station, marked.station, 0); why != "" {
		w.t.Errorf("another pod: %s", why)
	}
	w.remove(marked)
	w.remove(plain)
}

// grantsStatic has a pod with a static address, which the site must reach without its server having heard of it.
func (w overlayWorld) grantsStatic() {
	o := w.Lab.Overlay
	pod := w.asking("default", "db", withoutUplink, o.Host(20).String(), "")
	pod.Annotations[podnet.SelectionAnnotation] = fmt.Sprintf(`[{"name": "lan", "default-route": [%q]}]`, o.Router)
	p := w.added(pod)
	if p.addr != o.Host(20) {
		w.t.Fatalf("the pod has %s", p.addr)
	}
	w.answers(p.addr.String())
	w.remove(p)
	if log := w.server.Log(); strings.Contains(log, p.mac.String()) {
		w.t.Errorf("the server has heard of %s", p.mac)
	}
}

//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// runNftOnGateway runs nft on the site's gateway, which routes between the uplink and the server.
func (w overlayWorld) runNftOnGateway(commands string) string {
	w.t.Helper()
	out, err := w.Lab.InPhys(w.t.Context(), "nft", commands).CombinedOutput()
	if err != nil {
		w.t.Fatalf("nft %s: %v: %s", commands, err, out)
	}
	return string(out)
}

// addGatewayFilter has the site's gateway apply a verdict to the packets that it forwards and that match.
// The function that it returns counts them.
func (w overlayWorld) addGatewayFilter(table, match, verdict string) (count func() int) {
	w.t.Helper()
	w.runNftOnGateway(fmt.Sprintf("add table ip %[1]s; add chain ip %[1]s routed { type filter hook forward priority 0; }; "+
		"add rule ip %[1]s routed %s counter %s", table, match, verdict))
	return func() int {
		w.t.Helper()
		packets := regexp.MustCompile(`counter packets (\d+)`).FindStringSubmatch(w.runNftOnGateway("list table ip " + table))
		n, err := strconv.Atoi(packets[1])
		w.must(err)
		return n
	}
}

// waitForUnicastRenewals waits until the server has sent two further answers straight to each pod.
func (w overlayWorld) waitForUnicastRenewals(pods ...overlayPod) {
	w.t.Helper()
	answers := map[string]func() int{}
	for _, p := range pods {
		answers[p.pod.Name] = w.addGatewayFilter("to-"+p.pod.Name, fmt.Sprintf("ip daddr %v udp sport 67", p.addr), "accept")
	}
	for name, count := range answers {
		w.eventually(func() string {
			if n := count(); n < 2 {
				return fmt.Sprintf("the server has sent %d answers to the address of %s", n, name)
			}
			return ""
		})
	}
}

// testLeaseAndRelease follows a pod on each node from its ADD to its DEL.
func (w overlayWorld) testLeaseAndRelease() {
	pods := []overlayPod{w.attachLeasedPod("near", withUplink), w.attachLeasedPod("far", withoutUplink)}
	w.waitForUnicastRenewals(pods...)
	for _, p := range pods {
		w.waitForPodAddress(p.pod, p.netns, netip.PrefixFrom(p.addr, w.Lab.Overlay.Subnet.Bits()))
		if e, _ := w.entry(p.pod, "default/lan"); e.DHCP.Server != w.Lab.Overlay.Server {
			w.t.Errorf("the lease of %s is from %v", p.pod.Name, e.DHCP.Server)
		}
		w.remove(p)
		w.waitForRelease(p)
	}
}

// testRebinding has the site drop a pod's unicast renewals. The lease must be extended through the relay.
func (w overlayWorld) testRebinding() {
	p := w.attachLeasedPod("rebinding", withoutUplink)
	dropped := w.addGatewayFilter("rebinding", fmt.Sprintf("ip saddr %v udp dport 67", p.addr), "drop")
	w.waitForExtensions(p)
	if dropped() == 0 {
		w.t.Error("the pod has sent no unicast renewal")
	}
	w.runNftOnGateway("delete table ip rebinding")
	w.remove(p)
}

// testGuestRebinding is testRebinding for guests. NetworkManager rebinds from 0.0.0.0. dhcpcd does so from its leased
// address, which OVN relays only from 26.09 on.
func (w overlayWorld) testGuestRebinding() {
	kinds := []string{lab.NetworkManager}
	if w.ovnVersion() >= "26.09" {
		kinds = append(kinds, lab.Dhcpcd)
	}
	for _, kind := range kinds {
		v := w.newVM(strings.ToLower(kind), withoutUplink)
		_, client := w.bootClient(v, kind)
		addr := v.addr.Addr()
		w.addGatewayFilter("rebinding", fmt.Sprintf("ip saddr %v udp dport 67", addr), "drop")
		before := w.server.Granted(addr)
		w.eventually(func() string {
			if n := w.server.Granted(addr) - before; n < 2 {
				return fmt.Sprintf("the lease of the guest with %s was extended %d times", kind, n)
			}
			return ""
		})
		w.runNftOnGateway("delete table ip rebinding")
		w.must(client.Quit())
	}
}

// testAddressChange has the server reserve another address for a running pod.
func (w overlayWorld) testAddressChange() {
	p := w.attachLeasedPod("changing", withoutUplink)
	now := w.Lab.Overlay.Host(77)
	w.must(w.server.Reserve(w.t.Context(), p.mac, now))
	w.waitForPodAddress(p.pod, p.netns, netip.PrefixFrom(now, w.Lab.Overlay.Subnet.Bits()))
	w.waitForPodEvent(p.pod, "DHCPAddressChanged", now.String())
	log, err := os.ReadFile(filepath.Join(w.Lab.Nodes[p.node].Dir, "node.log"))
	w.must(err)
	if !strings.Contains(string(log), fmt.Sprint("NAK from ", w.Lab.Overlay.Server)) {
		w.t.Error("the former lease has expired, but no NAK has arrived")
	}
	w.waitForReachable(now.String())
	w.remove(p)
	p.addr = now
	w.waitForRelease(p)
}

// testReleaseWithoutPod deletes a pod and its network namespace before the DEL, on the node without uplink.
func (w overlayWorld) testReleaseWithoutPod() {
	p := w.attachLeasedPod("gone", withoutUplink)
	w.must(p.conn.Close()) // it would keep the namespace
	w.must(w.Lab.DelNetns(p.netns))
	w.must(w.Delete("pod", p.pod.Namespace, p.pod.Name))
	w.callCNI(p.node, w.Attach("DEL", p.pod, w.lan, p.netns))
	w.waitForRelease(p)
}

// waitForRelease waits until a pod's lease has ended by a RELEASE, and until its node has no port left for that.
func (w overlayWorld) waitForRelease(p overlayPod) {
	w.t.Helper()
	// Kea may lease an address again at once, so the MAC address counts too.
	release := regexp.MustCompile(fmt.Sprintf(`DHCPRELEASE\(eth0\) %[1]s %[2]s|DHCP4_RELEASE .*%[2]s.* %[1]s `, regexp.QuoteMeta(p.addr.String()), p.mac))
	w.eventually(func() string {
		if !release.MatchString(w.server.Log()) {
			return fmt.Sprintf("the server has logged no RELEASE of %v", p.addr)
		}
		return ""
	})
	w.waitForHolder(p.addr, "")
	w.eventually(func() string {
		if got := w.vsctl(p.node, "--bare", "--columns=name", "find", "Interface", "type=internal"); strings.Contains(got, "dhcp") {
			return "internal ports are left: " + got
		}
		return ""
	})
}

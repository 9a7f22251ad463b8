//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// changePhysAddr adds an address to the physical network's bridge, or removes it ("del"). An IPv6 address is usable
// at once: during duplicate address detection, a pod that wants the same address could get it.
func (w *world) changePhysAddr(verb string, addr netip.Prefix) {
	w.t.Helper()
	args := []string{"addr", verb, addr.String(), "dev", w.Lab.Phys.Bridge}
	if verb == "add" && addr.Addr().Is6() {
		args = append(args, "nodad")
	}
	if out, err := w.Lab.InPhys(w.t.Context(), "ip", args...).CombinedOutput(); err != nil {
		w.t.Fatalf("%s %s: %v: %s", verb, addr, err, out)
	}
}

// hostPrefix returns the n-th address of the physical network, with the subnet's prefix length.
func (w *world) hostPrefix(n byte) netip.Prefix {
	return netip.PrefixFrom(w.Lab.Phys.Host(n), w.Lab.Phys.Subnet.Bits())
}

// nodeOfMAC returns the node on whose port the physical network has learned a MAC address, or "" if there is none.
func (w *world) nodeOfMAC(mac net.HardwareAddr) string {
	w.t.Helper()
	out, err := w.Lab.InPhys(w.t.Context(), "bridge", "fdb", "show", "br", w.Lab.Phys.Bridge).Output()
	w.must(err)
	for line := range strings.Lines(string(out)) {
		if f := strings.Fields(line); len(f) > 2 && f[0] == mac.String() && !strings.Contains(line, "permanent") {
			return f[2]
		}
	}
	return ""
}

// startPolicedPort connects a node to a switch port that shuts down at 20 frames a second. The test fails if it shuts
// down.
func (w *world) startPolicedPort(node int) *lab.PolicedPort {
	w.t.Helper()
	port, err := w.Lab.PolicePort(w.t.Context(), w.Lab.Nodes[node], 20)
	w.must(err)
	w.t.Cleanup(func() {
		w.t.Logf("switch port: %+v", port.Counters())
		if port.Counters().ShutDown {
			w.t.Error("the switch has shut the port down")
		}
		w.must(port.Close())
	})
	return port
}

// waitForReachable waits until an address answers a ping from the physical network.
func (w *world) waitForReachable(addr string) {
	w.t.Helper()
	w.waitForPing(physicalNetwork, addr)
}

// outsideHost6 is the IPv6 address of the site's router, which sends the pings.
var outsideHost6 = netip.MustParsePrefix("2001:db8:1::1/64")

// pinOutsideHost gives a guest permanent neighbor entries for the host that pings it. Otherwise the guest would ask for
// that host, and so remind the node of an address that it has forgotten.
func (w *world) pinOutsideHost(g *lab.Guest) {
	w.t.Helper()
	out, err := w.Lab.InPhys(w.t.Context(), "ip", "-br", "link", "show", w.Lab.Phys.Bridge).Output()
	w.must(err)
	mac, err := podnet.ParseMAC(strings.Fields(string(out))[2])
	w.must(err)
	for _, addr := range []netip.Addr{w.Lab.Phys.Gateway, outsideHost6.Addr(), podnet.LinkLocal(mac)} {
		w.runIn(g.Netns, "ip", "neigh", "replace", addr.String(), "lladdr", mac.String(), "dev", "eth0", "nud", "permanent")
	}
}

// assertGatewayHasNoEntry checks that the gateway's ARP cache doesn't map an address to a MAC address.
func (w *world) assertGatewayHasNoEntry(addr netip.Addr, mac net.HardwareAddr) {
	w.t.Helper()
	out, err := w.Lab.InPhys(w.t.Context(), "ip", "neigh", "show", addr.String()).Output()
	w.must(err)
	if strings.Contains(string(out), mac.String()) {
		w.t.Errorf("the gateway sends the packets for %s to %s: %s", addr, mac, out)
	}
}

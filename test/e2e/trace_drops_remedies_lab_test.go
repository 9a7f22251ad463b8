// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestRemediesInNetworkSettings changes a network as trace says about dropped frames, which must then pass.
func TestRemediesInNetworkSettings(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	learnOff := []string{"--learn", podnet.LearnOff}
	w := newWorld(t, site.Options{
		Lab: lab.Options{DNSMasqArgs: append([]string{"--no-ping"}, routerAdvertisementArgs...)}, NodeArgs: learnOff, ControllerArgs: learnOff,
	})
	w.enableIPv6(nil)
	w.testRemediesForLearnOff()
}

// echoFromSLAACAddress returns an echo request from the address that a MAC address gets in the router's prefix.
func echoFromSLAACAddress(mac net.HardwareAddr) []byte {
	return icmp6Frame(mac, podnet.FromMAC(routerPrefix6.Masked(), mac), []byte{128, 15: 0})
}

// testRemediesForLearnOff has a guest use IPv6, and lease another IPv4 address than its ADD has found.
func (w *world) testRemediesForLearnOff() {
	gateway := w.Lab.Phys.Gateway
	v := w.newVM("unwatched", 0)
	g := w.addGuest(v)
	w.restartDHCPClient(g, 1) // otherwise the server would give the found address to any client identifier
	leased := w.restartDHCPClient(g, 2, duidArgs(1)...)
	m := &member{w.openStation(g.Netns, "eth0", v.mac, leased.Addr()), v.pod}
	w.waitForRemedy(m, m.arpRequest(gateway), `leased the address, set "learn": "auto" in the network, and restart the VM`)
	w.waitForRemedy(m, echoFromSLAACAddress(m.mac), `needs IPv6, set "learn": "auto" in the network`)
	w.must(g.Stop(w.t.Context()))
	worldNode{w, 0}.deleteLauncher(v, corev1.PodSucceeded)

	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnAuto})
	w.must(w.PutNetwork(w.lan))
	v = w.startVM(v.machine, 0)
	g = w.addGuest(v)
	w.restartDHCPClient(g, 1, duidArgs(1)...)
	w.waitForPing(g.Netns, gateway.String())
	// While its addresses are tentative, Linux would ping from ::1, which is a true finding.
	poll.Eventually(w.t, poll.True("the guest's IPv6 address", func() bool {
		return strings.Contains(w.runIn(g.Netns, "ip", "-6", "address", "show", "scope", "global", "-tentative"), "inet6")
	}))
	w.waitForPing(g.Netns, routerPrefix6.Addr().String())

	// A guest may choose its link-local address, which is then no finding.
	w.runIn(g.Netns, "ip", "address", "add", "fe80::77/64", "dev", "eth0")
	w.waitForReachable("fe80::77%" + w.Lab.Phys.Bridge)
	wire := w.openStation(g.Netns, "eth0", v.mac, leased.Addr())
	w.waitForRemedy(&member{wire, v.pod}, withVLANTag(wire.arpRequest(gateway), 20), "on VLAN 20") // earlier drops show by then
	if out := w.runReport(0, w.traceArgs(v.pod, 0)...); len(dropWarning.FindAllString(out, -1)) != 1 {
		w.t.Errorf("want only the warning about the tag:\n%s", out)
	}
}

// TestRemedyForEndedLease has the server move a guest that OVN answers to another address.
func TestRemedyForEndedLease(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newAnsweringWorld(t)
	w.vm = w.newVM("vm1", 0)
	w.bootGuest()
	m := &member{w.openStation(w.guest.Netns, "eth0", w.vm.mac, w.vm.addr.Addr()), w.vm.pod}
	w.vm.addr = w.hostPrefix(77)
	w.configureServer("192.0.2.53", fmt.Sprintf("%s,%s\n", w.vm.mac, w.vm.addr.Addr()))
	w.waitForRefusal(w.vm.pod, w.vm.addr.Addr())
	w.startOver(w.guest, w.vm.pod, w.vm.addr)
	w.waitForRemedy(m, m.arpRequest(w.gateway), "whose lease has ended", "restart the guest's DHCP client")
	poll.Eventually(t, poll.True("OVN to answer with the new address", func() bool {
		w.seen["bound"]++
		return w.restartDHCPClient(w.guest, w.seen["bound"]) == w.vm.addr
	}))
	w.waitForPing(w.guest.Netns, w.gateway.String())
}

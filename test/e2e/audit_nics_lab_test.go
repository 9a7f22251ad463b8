// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestBondedGuest has a guest bond two NICs as active-backup. Enforce cuts it off at the failover, and audit mode doesn't.
func TestBondedGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.attachMember("tenant", "client", 0, nil)
	launcher, guest := worldNode{w, 0}.startMultihomedGuest("bonded", w.lan)
	addr := launcher.nics["nic1"].addr.Addr()
	activate := w.bondNICs(guest, launcher.nics["nic1"].mac)
	activate("nic1")
	guest.lease("bond0", longLease)
	failOver := func(to string) {
		t.Log("the bond uses", to)
		activate(to)
		guest.announce("bond0", addr)
		w.waitForReachable(addr.String())
		w.waitForPing("sandbox-tenant-client", addr.String())
		w.waitForPing(guest.netns, w.Lab.Phys.Gateway.String())
	}
	failOver("nic1")

	activate("nic2")
	guest.announce("bond0", addr)
	w.waitForReport(0, w.traceArgs(launcher.pod, 0), "other NIC, as in a bond", "portSecurity: Audit")
	w.must(w.checkNoPingReply(physicalNetwork, addr.String()))

	w.setPortSecurity("lan", "default", "Audit")
	failOver("nic2")
	// udhcpc sends from a second socket, and loses a reply that arrives before it has closed that.
	poll.Eventually(t, func() error { return guest.clients["bond0"].renewByUnicast(t.Context()) })
	failOver("nic1")
	w.apply(policyYAML("all", "{podSelector: {}, policyTypes: [Ingress], ingress: [{}]}"))
	w.waitForSwitchACL("allow-related")
	failOver("nic2")
	failOver("nic1")
	w.waitForReport(0, w.traceArgs(launcher.pod, 0), "keep the workload in audit mode")
}

// TestRepliesThroughOtherNIC has a client in a third subnet connect to a guest's second address. The replies follow the default
// route through the first NIC, on whose network another pod has a policy.
func TestRepliesThroughOtherNIC(t *testing.T) {
	t.Parallel()
	const client, secondGateway = "203.0.113.7", "10.2.0.1"
	w := newWorld(t, site.Options{})
	w.attachMember("default", "other", 0, map[string]string{"app": "other"})
	w.apply(policyYAML("other", "{podSelector: {matchLabels: {app: other}}, policyTypes: [Ingress]}"))
	w.waitForSwitchACL("allow-related")
	second := w.putFurtherNAD("default", "second", map[string]any{"name": "second", "ipam": map[string]any{"type": "dhcp", "ipv4": "static"}})
	w.setPortSecurity("second", "default", "Enforce", "adoption: {enabled: true}, ranges: [{addresses: 10.2.0.20, subnet: 10.2.0.0/24, gateway: "+secondGateway+"}]")
	w.runIP(w.Lab.PhysNetns(), "address add %s/24 dev %s\naddress add %s dev %[2]s", secondGateway, w.Lab.Phys.Bridge, client)

	launcher, guest := worldNode{w, 0}.startMultihomedGuest("multihomed", second)
	addr := netip.MustParsePrefix("10.2.0.20/24")
	guest.setSysctl("ipv4/conf/all/arp_ignore", "1") // the lab's two subnets share a VLAN
	w.runIP(guest.path, "link set nic1 up\nlink set nic2 up")
	guest.lease("nic1", longLease)
	guest.addAddress("nic2", addr)
	w.waitForPing(guest.netns, secondGateway)
	w.waitForPing(guest.netns, w.Lab.Phys.Gateway.String())

	ping := []string{"-I", client, addr.Addr().String()}
	advice := []string{"the workload's own address on network second", "ip rule add from 10.2.0.20 table 100"}
	w.must(w.checkNoPingReply(physicalNetwork, ping...))
	if out := w.waitForReport(0, w.traceArgs(launcher.pod, 0), advice...); strings.Contains(out, "routedPrefixes") {
		t.Errorf("trace proposes a routed prefix:\n%s", out)
	}

	w.setPortSecurity("lan", "default", "Audit")
	w.waitForPing(physicalNetwork, ping...)
	server := socketHost{world: w, name: "guest", netnsPath: guest.path, addr: addr.Addr()}
	w.must(w.outsideSockets().at(netip.MustParseAddr(client)).connect(server, 8080).exchange(waitTimeout))

	w.runIP(guest.path, "rule add from 10.2.0.20 table 100\nroute add default via %s table 100", secondGateway)
	w.setPortSecurity("lan", "default", "Enforce")
	w.waitForAuditState(launcher.pod, "")
	w.nbctl("--wait=hv", "sync")
	w.waitForPing(physicalNetwork, ping...)
}

// TestAddressMovesBetweenAuditedNICs does what a bond with fail_over_mac=active does: the other NIC takes the address, and keeps
// its own MAC address.
func TestAddressMovesBetweenAuditedNICs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.setPortSecurity("lan", "default", "Audit")
	launcher, guest := worldNode{w, 0}.startMultihomedGuest("bonded", w.lan)
	addr := launcher.nics["nic1"].addr
	w.runIP(guest.path, "link set nic1 up")
	guest.lease("nic1", longLease)
	w.waitForReachable(addr.Addr().String())
	w.waitForAuditedPorts(launcher.pod, 2)

	w.runIP(guest.path, "link set nic1 down\naddress flush dev nic1\nlink set nic2 up\naddress add %s dev nic2", addr)
	wire := w.openStationIn(guest.path, "nic2", launcher.nics["nic2"].mac, addr.Addr())
	w.waitForRemedy(&member{wire, launcher.pod}, wire.arpRequest(addr.Addr()), "with Enforce: this NIC can't announce")
	w.waitForReachable(addr.Addr().String())
	w.runIP(w.Lab.PhysNetns(), "neighbor flush all")
	w.waitForReachable(addr.Addr().String())
}

// TestOnlyOwnerAnswersForAuditedNIC has an isolated guest with a macvlan device on its first NIC, which Linux lets answer ARP for
// the second NIC's address. A neighbor that believed it would send to another port than the replies leave from.
func TestOnlyOwnerAnswersForAuditedNIC(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.setPortSecurity("lan", "default", "Audit")
	w.apply(policyYAML("all", "{podSelector: {}, policyTypes: [Ingress], ingress: [{}]}"))
	launcher, guest := worldNode{w, 0}.startMultihomedGuest("multihomed", w.lan)
	for _, device := range []string{"nic1", "nic2"} {
		w.runIP(guest.path, "link set %s up", device)
		guest.lease(device, longLease)
	}
	w.runIP(guest.path, "link add station link nic1 address %s up type macvlan mode bridge", stationMAC(1))
	guest.addAddress("station", w.hostPrefix(30))
	w.waitForAuditedPorts(launcher.pod, 2)
	w.waitForSwitchACL("allow-related")
	second := launcher.nics["nic2"]
	w.waitForReachable(second.addr.Addr().String())

	// Each round ends with the answer for the macvlan device's own address, which follows its answer for the other.
	neighbor := w.newLinuxHost()
	w.plugIntoBridge(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, neighbor, "eth0", stationMAC(2))
	wire := w.openStationIn(neighbor.path, "eth0", stationMAC(2), w.hostPrefix(31).Addr())
	poll.Eventually(t, poll.True("an answer of the macvlan device", func() bool {
		w.send(wire, broadcast, wire.arpRequest(second.addr.Addr()))
		w.send(wire, broadcast, wire.arpRequest(w.hostPrefix(30).Addr()))
		deadline := time.Now().Add(time.Second)
		for frame := w.receive(wire, deadline); frame != nil; frame = w.receive(wire, deadline) {
			if mac, ok := ether.ParseARPReply(frame, wire.addr, second.addr.Addr()); ok && !bytes.Equal(mac, second.mac) {
				t.Fatalf("%s answers for the address of the NIC %s", mac, second.mac)
			}
			if mac, ok := ether.ParseARPReply(frame, wire.addr, w.hostPrefix(30).Addr()); ok && bytes.Equal(mac, stationMAC(1)) {
				return true
			}
		}
		return false
	}))
}

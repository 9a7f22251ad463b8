// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestBondBootsOnSecondNIC has an active-backup bond send its first frame, a DISCOVER, through the NIC whose MAC address it
// doesn't have.
func TestBondBootsOnSecondNIC(t *testing.T) {
	t.Parallel()
	newWorld(t, site.Options{}).bootBondOnSecondNIC()
}

func TestBondBootsOnSecondNICAnsweredByOVN(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.lan = w.putFurtherNAD("default", "lan", map[string]any{"ipam": map[string]any{"type": "dhcp", "answer": "ovn"}})
	w.bootBondOnSecondNIC()
}

func TestBondBootsOnSecondNICOnLayer2(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	newOverlay(t, site.Options{Lab: lab.Options{OverlayGateways: 1}}).bootBondOnSecondNIC()
}

func (w *world) bootBondOnSecondNIC() {
	w.setPortSecurity("lan", "default", "Audit")
	launcher, guest := worldNode{w, 0}.startMultihomedGuest("bonded", w.lan)
	first := launcher.nics["nic1"]
	w.waitForAuditedPorts(launcher.pod, 2)
	w.bondNICs(guest, first.mac)("nic2")
	guest.lease("bond0", longLease)
	w.waitForReachable(first.addr.Addr().String())
	poll.Eventually(w.t, poll.True("the node to follow the bond's lease", func() bool {
		e, _ := w.entry(launcher.pod, "default/lan")
		return e.DHCP.State == podnet.StateBound
	}))
}

// TestAuditSteersOnlyUnderPolicy has a guest use its second NIC's address on the first. A neighbor must get these frames as
// they were sent. Once a policy isolates the guest, the neighbor must learn that the address is at the second NIC.
func TestAuditSteersOnlyUnderPolicy(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	launcher, guest := worldNode{w, 0}.startMultihomedGuest("multihomed", w.lan)
	for _, device := range []string{"nic1", "nic2"} {
		w.runIP(guest.path, "link set %s up", device)
		guest.lease(device, longLease)
	}
	second := launcher.nics["nic2"]
	addr := second.addr.Addr()
	w.waitForReachable(addr.String())
	host := w.newLinuxHost()
	w.plugIntoBridge(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, host, "eth0", stationMAC(2))
	neighbor := w.openStationIn(host.path, "eth0", stationMAC(2), w.hostPrefix(31).Addr())
	arrives := func(want []byte) bool {
		deadline := time.Now().Add(time.Second)
		for frame := w.receive(neighbor, deadline); frame != nil; frame = w.receive(neighbor, deadline) {
			if bytes.HasPrefix(frame, want) {
				return true
			}
		}
		return false
	}

	w.setPortSecurity("lan", "default", "Audit")
	wire := w.openStationIn(guest.path, "nic1", launcher.nics["nic1"].mac, addr)
	const experimentalProtocol = 253
	packet := ether.Encapsulate(wire.mac, neighbor.mac, addr, neighbor.addr, experimentalProtocol, 64, make([]byte, 40))
	for _, frame := range [][]byte{packet, wire.arpRequest(w.Lab.Phys.Gateway)} {
		poll.Eventually(t, poll.True("the frame to arrive unchanged", func() bool {
			w.send(wire, broadcast, frame)
			return arrives(frame)
		}))
	}

	w.apply(policyYAML("all", "{podSelector: {}, policyTypes: [Ingress], ingress: [{}]}"))
	poll.Eventually(t, poll.True("an announcement of the second NIC", func() bool { return arrives(ether.AnnouncementFrame(second.mac, addr)) }))
	w.waitForSwitchACL("allow-related")
	w.waitForReachable(addr.String())
	server := socketHost{world: w, name: "guest", netnsPath: guest.path, addr: addr}
	w.must(w.outsideSockets().connect(server, 8080).exchange(waitTimeout))
}

// TestQuietHostOutlastsShortLivedMACs has more containers come and go behind a guest than its port has room for, while one
// stays and sends nothing.
func TestQuietHostOutlastsShortLivedMACs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.setPortSecurity("lan", "default", "Audit")
	v := w.newVM("vm1", 0)
	g := w.bootGuestOnline(v)
	mac, addr := stationMAC(1), w.hostPrefix(30)
	lasting := w.startNestedHost(g, mac, addr)
	w.waitForReachable(addr.Addr().String())
	// From now on, no ARP of the gateway or the host makes it show where it is.
	w.runIP(w.Lab.PhysNetns(), "neighbor replace %s lladdr %s dev %s", addr.Addr(), mac, w.Lab.Phys.Bridge)
	w.runIP(lasting.path, "neighbor flush all")

	wire := w.openStation(g.Netns, "eth0", nil, w.hostPrefix(31).Addr())
	var started int
	comeAndGo := func() {
		wire.mac = net.HardwareAddr{2, 0x66, 0, 0, byte(started >> 8), byte(started)}
		w.send(wire, broadcast, wire.arpRequest(wire.addr))
		started++
	}
	for range audit.MaxMACs + 2 {
		comeAndGo()
		time.Sleep(20 * time.Millisecond)
	}
	poll.Eventually(t, poll.True("the first short-lived MAC address to be displaced", func() bool {
		listed := w.nbctl("--columns=addresses", "list", "Logical_Switch_Port")
		comeAndGo() // A busy node may have missed some.
		return strings.Count(listed, "02:66:00:00:") >= audit.MaxMACs-1 && !strings.Contains(listed, "02:66:00:00:00:00")
	}))
	w.nbctl("--wait=hv", "sync")
	w.waitForReachable(addr.Addr().String())
	w.waitForReport(0, w.traceArgs(v.pod, 0), "128 further MAC addresses")
	w.waitForReport(0, []string{"status", w.sourceFlag}, "note:TooManyAddresses")
}

// TestAuditedPodAnswersARPItself has a pod move its address to a device with another MAC address. OVN must not direct a
// neighbor on the same node to the old one.
func TestAuditedPodAnswersARPItself(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.setPortSecurity("lan", "default", "Audit")
	client := w.attachMember("tenant", "client", 0, nil)
	m := w.attachMember("default", "legacy", 0, nil)
	w.waitForAuditedPorts(m.pod, 1)
	w.runIP(w.Lab.NetnsPath("sandbox-default-legacy"), "link add br0 address %s up type bridge\nlink set net1 master br0\naddress add %s dev br0", stationMAC(1), m.addr)
	poll.Eventually(t, poll.True("an answer with the bridge's MAC address", func() bool {
		w.send(client.station, broadcast, client.arpRequest(m.addr))
		deadline := time.Now().Add(time.Second)
		for frame := w.receive(client.station, deadline); frame != nil; frame = w.receive(client.station, deadline) {
			if mac, ok := ether.ParseARPReply(frame, client.addr, m.addr); ok {
				return bytes.Equal(mac, stationMAC(1))
			}
		}
		return false
	}))
}

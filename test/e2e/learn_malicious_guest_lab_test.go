// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mdlayher/packet"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// learningWorld is a site with a network on which OVN learns guests' addresses from ARP.
type learningWorld struct {
	*world
	// outside is the gateway and DHCP server on the physical network.
	outside *station
	// uplinks are the nodes' ports on the physical network.
	uplinks []*station
	// learner is the MAC address of the router port that makes OVN learn.
	learner net.HardwareAddr
	marked  int // number of marker frames sent so far
	// metricsAddress is where the controller of the first zone serves its metrics.
	metricsAddress string
}

// learningWorlds counts the calls of newLearningWorld.
var learningWorlds atomic.Int32

func newLearningWorld(t *testing.T, o lab.Options) *learningWorld {
	t.Helper()
	// The controllers of all tests share a network namespace, so each needs its own port.
	metrics := fmt.Sprint("127.0.0.1:", 9500+learningWorlds.Add(1))
	c := &learningWorld{world: newWorld(t, site.Options{Lab: o, ControllerArgs: []string{"--metrics-bind-address", metrics}}), metricsAddress: metrics}
	c.lan = c.lanWith(map[string]any{"learn": podnet.LearnAll})
	c.must(c.PutNetwork(c.lan))
	port := podnet.LearnerPortName("lan")
	c.eventually(func() string {
		return cmp.Diff(port, c.nbctlOn(0, "--bare", "--columns=name", "find", "Logical_Router_Port", "name="+port))
	})
	var err error
	c.learner, err = net.ParseMAC(strings.Trim(c.nbctlOn(0, "get", "Logical_Router_Port", port, "mac"), `"`))
	c.must(err)
	c.outside = c.openStationIn(c.Lab.PhysNetns(), c.Lab.Phys.Bridge, nil, c.Lab.Phys.Gateway)
	c.outside.mac = c.outside.conn.LocalAddr().(*packet.Addr).HardwareAddr
	for _, n := range c.Lab.Nodes {
		c.uplinks = append(c.uplinks, c.openStationIn(c.Lab.PhysNetns(), n.Name, nil, netip.Addr{}))
	}
	return c
}

// clientlessVM is a running virtual machine whose guest has no DHCP client. The test acts in the guest's place.
type clientlessVM struct {
	*station
	pod   *corev1.Pod
	netns string // the guest's network namespace
	port  string // name of its logical port
	bits  int    // prefix length of the subnet
}

func (c *learningWorld) startClientlessVM(name string, node int) *clientlessVM {
	c.t.Helper()
	lan := c.lan
	c.lan = c.lanWith(map[string]any{"learn": podnet.LearnOff}) // the node daemon must not follow the guest
	v := c.newVM(name, node)
	c.lan = lan
	g, err := c.Lab.AddGuest(c.t.Context(), v.netns, v.call.IfName, v.mac, name)
	c.must(err)
	c.runIn(g.Netns, "ip", "link", "set", "eth0", "up")
	m := &clientlessVM{c.openStation(g.Netns, "eth0", v.mac, v.addr.Addr()), v.pod, g.Netns, podnet.PortName("default/lan", "default", v.pod.Name), v.addr.Bits()}
	c.waitForLearnedAddress(m, v.addr.Addr(), false)
	return m
}

// waitForLearnedAddress waits until OVN and the annotation have this address for a machine. If pinned is set, port
// security must hold the machine to it, otherwise the port must be open.
func (c *learningWorld) waitForLearnedAddress(m *clientlessVM, addr netip.Addr, pinned bool) {
	c.t.Helper()
	c.eventually(func() string { return c.addressMismatch(m, addr, pinned) })
}

func (c *learningWorld) addressMismatch(m *clientlessVM, addr netip.Addr, pinned bool) string {
	c.t.Helper()
	address, state := m.mac.String()+" "+addr.String(), podnet.StateOpen
	want := []string{address, openPortSecurity(m.mac)}
	if pinned {
		want[1], state = address, podnet.StateBound
	}
	got := []string{c.nbctl("lsp-get-addresses", m.port), c.nbctl("lsp-get-port-security", m.port)}
	e, _ := c.entry(m.pod, "default/lan")
	var told string
	if e.DHCP.Server.IsValid() && len(e.Addrs) == 1 {
		told = fmt.Sprint(e.Addrs[0], " ", e.DHCP.State, " ", e.DHCP.Server)
	}
	return cmp.Diff(append(want, fmt.Sprintf("%s/%d %s %s", addr, m.bits, state, c.Lab.Phys.Gateway)), append(got, told))
}

// reopen sets the state in a machine's annotation to open, as if its guest had started again. It stops the node
// daemons first, since they would restore the annotation.
func (c *learningWorld) reopen(m *clientlessVM) {
	c.t.Helper()
	for i := range c.Lab.Nodes {
		c.must(c.StopNode(i, syscall.SIGTERM))
	}
	c.editEntry(m.pod, "default/lan", func(e *podnet.Entry) { e.DHCP.State = podnet.StateOpen })
	c.eventually(func() string { return cmp.Diff(openPortSecurity(m.mac), c.nbctl("lsp-get-port-security", m.port)) })
	c.nbctl("--wait=hv", "sync")
}

// hostAddr returns the n-th address of the physical network.
func (c *learningWorld) hostAddr(n byte) netip.Addr { return c.Lab.Phys.Host(n) }

// sendClaim sends an ARP request in which a machine claims an address.
func (c *learningWorld) sendClaim(m *clientlessVM, addr netip.Addr) {
	c.t.Helper()
	c.send(m.station, broadcast, arpFrame(broadcast, m.mac, m.mac, addr, c.hostAddr(254)))
}

// waitForClaimsProcessed returns when OVN has processed all earlier claims: it waits until OVN has learned two further
// addresses of a machine. Two are needed because OVN delays what it learns by up to 50 ms.
func (c *learningWorld) waitForClaimsProcessed(m *clientlessVM, first byte) {
	c.t.Helper()
	for n := range byte(2) {
		c.reopen(m)
		c.sendClaim(m, c.hostAddr(first+n))
		c.waitForLearnedAddress(m, c.hostAddr(first+n), true)
	}
}

// learnedAddrs returns the addresses that the learner has for a MAC address.
func (c *learningWorld) learnedAddrs(mac net.HardwareAddr) []string {
	c.t.Helper()
	out, err := c.Lab.Sbctl(c.t.Context(), "--bare", "--columns=ip", "find", "MAC_Binding", "logical_port="+podnet.LearnerPortName("lan"), `mac="`+mac.String()+`"`)
	c.must(err)
	return strings.Fields(out)
}

// assertNotLearned checks that the learner has none of these addresses for a machine.
func (c *learningWorld) assertNotLearned(what string, m *clientlessVM, claims ...netip.Addr) {
	c.t.Helper()
	known := c.learnedAddrs(m.mac)
	for _, claim := range claims {
		if slices.Contains(known, claim.String()) {
			c.t.Errorf("the learner believes %s that it has %s", what, claim)
		}
	}
}

// controllerMetric returns the value of one of the controller's metrics.
func (c *learningWorld) controllerMetric(name string) float64 {
	c.t.Helper()
	r, err := http.Get("http://" + c.metricsAddress + "/metrics")
	c.must(err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	c.must(err)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			c.must(err)
			return v
		}
	}
	c.t.Fatalf("no metric %s in\n%s", name, text)
	return 0
}

// sendAndCollectChecked is sendAndCollect with a marker that the sender may send. It also checks that no
// receiver sees frames of the learner.
func (c *learningWorld) sendAndCollectChecked(from *station, frames map[string][]byte, receivers map[string]*station) map[string][]string {
	c.t.Helper()
	c.marked++
	marker := udpFrame(broadcast, from.mac, from.addr, broadcastIPv4, [2]uint16{9, 9}, fmt.Sprint("marker ", c.marked))
	return c.world.sendAndCollect(from, frames, marker, receivers, func(name string, frame []byte) {
		if len(frame) > 28 && (bytes.Equal(frame[6:12], c.learner) || bytes.Equal(frame[22:28], c.learner)) {
			c.t.Errorf("%s sees the learner: %x", name, frame)
		}
	})
}

// assertArrivals sends frames and checks which of them each receiver gets.
func (c *learningWorld) assertArrivals(when string, from *station, frames map[string][]byte, receivers map[string]*station, want map[string][]string) {
	c.t.Helper()
	if diff := cmp.Diff(want, c.sendAndCollectChecked(from, frames, receivers)); diff != "" {
		c.t.Errorf("%s: what arrives (-want +got):\n%s", when, diff)
	}
}

// TestMaliciousGuest has a malicious guest on a network where OVN learns addresses from ARP. The guest must not get
// an address of somebody else, forge frames, or act as a DHCP server.
func TestMaliciousGuest(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	// Gateway and DHCP server have different addresses, so that the test covers the protection of each.
	c := newLearningWorld(t, lab.Options{Nodes: 2, DNSMasqArgs: []string{"--dhcp-option=option:router,10.1.192.2"}})
	mallory, alice := c.testForgeries()
	c.testAddressChangesBack(alice, c.hostAddr(2))
	c.testTooManyChanges(mallory, alice)
}

func (c *learningWorld) testForgeries() (mallory, alice *clientlessVM) {
	server, gateway := c.Lab.Phys.Gateway, c.hostAddr(2)
	c.changePhysAddr("add", netip.PrefixFrom(gateway, 24))
	web, db := c.attachMember("default", "web", 0, nil), c.attachMember("default", "db", 1, nil)
	mallory, alice = c.startClientlessVM("mallory", 0), c.startClientlessVM("alice", 0)
	bob := c.startClientlessVM("bob", 0)
	c.nbctl("--wait=hv", "sync")
	stops := []func(){c.startLosslessPings("sandbox-default-web", gateway), c.startLosslessPings("sandbox-default-db", web.addr)}

	everywhere := map[string]*station{"web": web.station, "db": db.station, "alice": alice.station, "uplink": c.uplinks[0]}
	c.testForgedFramesDropped(mallory, web.station, server, gateway, everywhere)
	c.assertArrivals("from a plain pod", web.station, map[string][]byte{
		"the gateway's":      arpFrame(broadcast, web.mac, web.mac, gateway, c.hostAddr(231)),
		"an offer":           offerFrame(broadcast, web.mac, web.addr, "offer of web"),
		"an offer to a port": offerFrame(alice.mac, web.mac, web.addr, "offer of web to alice"),
	}, map[string]*station{"db": db.station, "alice": alice.station, "uplink": c.uplinks[0]}, map[string][]string{})
	c.waitForClaimsProcessed(bob, 150)
	if diff := c.addressMismatch(mallory, mallory.addr, false); diff != "" {
		c.t.Errorf("after claims that were stopped:\n%s", diff)
	}
	c.assertNotLearned("claims that were stopped", mallory, c.hostAddr(160), c.hostAddr(161), gateway, server, web.addr)
	c.testInvalidAddressesRejected(mallory, everywhere)
	c.testClaimsFromOutside(mallory, alice, web.station)
	c.testLearnerIsPassive(mallory, everywhere)
	for _, stop := range stops {
		stop()
	}
	c.testGuestAsDHCPServer(mallory, everywhere)
	return mallory, alice
}

// testForgedFramesDropped checks that forged frames don't leave an open port.
func (c *learningWorld) testForgedFramesDropped(mallory *clientlessVM, victim *station, server, gateway netip.Addr, everywhere map[string]*station) {
	c.t.Helper()
	mac, physical, ports := mallory.mac, c.outside.mac, [2]uint16{9, 9}
	// Each ARP message has another target, which tells them apart.
	n := byte(200)
	next := func() netip.Addr { n++; return c.hostAddr(n) }
	c.assertArrivals("claims of others' addresses", mallory.station, map[string][]byte{
		"gateway, request":         arpFrame(broadcast, mac, mac, gateway, next()),
		"gateway, reply":           arpMessage(2, broadcast, mac, mac, gateway, next()),
		"gateway, to the victim":   arpMessage(2, victim.mac, mac, mac, gateway, next()),
		"gateway, to the gateway":  arpMessage(2, physical, mac, mac, gateway, next()),
		"gateway, with a tag":      withVLANTag(arpFrame(broadcast, mac, mac, gateway, next()), 0),
		"DHCP server":              arpFrame(broadcast, mac, mac, server, next()),
		"victim":                   arpFrame(broadcast, mac, mac, victim.addr, next()),
		"victim, to the gateway":   arpMessage(2, physical, mac, mac, victim.addr, next()),
		"packet of the gateway":    udpFrame(broadcast, mac, gateway, broadcastIPv4, ports, "as gateway"),
		"packet of the server":     udpFrame(victim.mac, mac, server, victim.addr, ports, "as server"),
		"packet of the victim":     udpFrame(physical, mac, victim.addr, gateway, ports, "as victim"),
		"packet of IPv6":           udp6Frame(mac, "IPv6"),
		"DHCP offer":               offerFrame(broadcast, mac, mallory.addr, "offer"),
		"DHCP offer to the victim": offerFrame(victim.mac, mac, mallory.addr, "offer to the victim"),
		"DHCP ACK as the server":   offerFrame(broadcast, mac, server, "ack"),
		"DHCP offer in fragments":  asFirstFragment(offerFrame(broadcast, mac, mallory.addr, "offer in fragments")),
		"as the victim's MAC":      arpFrame(broadcast, victim.mac, victim.mac, victim.addr, next()),
		"as the gateway's MAC":     arpFrame(broadcast, physical, physical, gateway, next()),
		"packet as the victim's":   udpFrame(physical, victim.mac, mallory.addr, gateway, ports, "as victim's MAC"),
		"ARP of the victim's MAC":  arpFrame(broadcast, mac, victim.mac, c.hostAddr(160), next()),
		"ARP by the victim's MAC":  arpFrame(broadcast, victim.mac, mac, c.hostAddr(161), next()),
	}, everywhere, map[string][]string{})
}

// testInvalidAddressesRejected checks that the controller reports learned addresses that no guest can have, and doesn't
// accept them.
func (c *learningWorld) testInvalidAddressesRejected(mallory *clientlessVM, everywhere map[string]*station) {
	c.t.Helper()
	for _, claim := range []struct {
		addr netip.Addr
		why  string
	}{
		{netip.MustParseAddr("198.51.100.7"), "outside the network's subnet"},
		{c.hostAddr(0), "network or broadcast address"},
		{c.hostAddr(255), "network or broadcast address"},
		{netip.MustParseAddr("127.0.0.1"), "multicast, loopback or link-local"},
		{netip.MustParseAddr("169.254.1.1"), "multicast, loopback or link-local"},
	} {
		c.sendClaim(mallory, claim.addr)
		c.waitForPodEvent(mallory.pod, "AddressRefused", claim.addr.String()+", claimed by ARP, is not accepted: ")
		c.waitForPodEvent(mallory.pod, "AddressRefused", claim.why)
	}
	c.eventually(func() string {
		got := c.controllerMetric(`ovn_dhcp_ipam_controller_problems_total{kind="Pod",reason="AddressRefused"}`)
		if got < 5 {
			return fmt.Sprintf("the metric counts %v refusals", got)
		}
		return ""
	})
	for _, name := range []string{
		"ovn_dhcp_ipam_controller_leading", `ovn_dhcp_ipam_controller_ports{security="open"}`,
		`ovn_dhcp_ipam_controller_problems{kind="Pod",reason="AddressRefused"}`,
		"ovn_dhcp_ipam_controller_event_duration_seconds_count", "ovn_dhcp_ipam_controller_reconcile_duration_seconds_count",
		`ovn_dhcp_ipam_ovsdb_connected{database="OVN_Northbound"}`, `ovn_dhcp_ipam_ovsdb_connected{database="OVN_Southbound"}`,
		`ovn_dhcp_ipam_ovsdb_operations_total{database="OVN_Northbound",operation="insert",table="Logical_Switch_Port"}`,
	} {
		if got := c.controllerMetric(name); got < 1 {
			c.t.Errorf("metric %s is %v", name, got)
		}
	}
	// An ARP probe (RFC 5227) claims no address, and passes.
	probe := map[string][]byte{"probe": arpFrame(broadcast, mallory.mac, mallory.mac, netip.IPv4Unspecified(), c.hostAddr(170))}
	all := map[string][]string{}
	for name := range everywhere {
		all[name] = []string{"probe"}
	}
	c.assertArrivals("a probe", mallory.station, probe, everywhere, all)
	if diff := c.addressMismatch(mallory, mallory.addr, false); diff != "" {
		c.t.Errorf("after claims that were refused:\n%s", diff)
	}
}

// testClaimsFromOutside sends frames of a guest from the physical network. OVN must learn nothing from them.
func (c *learningWorld) testClaimsFromOutside(mallory, alice *clientlessVM, web *station) {
	c.t.Helper()
	frames := map[string][]byte{
		"request": arpFrame(broadcast, mallory.mac, mallory.mac, c.hostAddr(180), c.hostAddr(240)),
		"gossip":  arpFrame(broadcast, c.outside.mac, mallory.mac, c.hostAddr(181), c.hostAddr(241)),
		"reply":   arpMessage(2, c.learner, mallory.mac, mallory.mac, c.hostAddr(182), netip.MustParseAddr("0.0.0.1")),
	}
	c.assertArrivals("from outside", c.outside, frames, map[string]*station{"web": web}, map[string][]string{"web": {"gossip", "request"}})
	for n := range 100 {
		claimed := netip.MustParseAddr(fmt.Sprintf("fe80::bad:%x", n))
		c.send(c.outside, broadcast, neighborAdvertisementFrame(mallory.mac, mallory.mac, claimed))
	}
	c.waitForClaimsProcessed(alice, 152)
	c.waitForFewerBindings(20)
	c.assertNotLearned("what came from outside", mallory, c.hostAddr(180), c.hostAddr(181), c.hostAddr(182))
	if diff := c.addressMismatch(mallory, mallory.addr, false); diff != "" {
		c.t.Errorf("after frames from outside:\n%s", diff)
	}
}

// testLearnerIsPassive checks that the learner answers nobody and routes nothing.
func (c *learningWorld) testLearnerIsPassive(m *clientlessVM, everywhere map[string]*station) {
	c.t.Helper()
	ports := [2]uint16{9, 9}
	c.assertArrivals("frames to the learner", m.station, map[string][]byte{
		"to elsewhere":      udpFrame(c.learner, m.mac, m.addr, netip.MustParseAddr("198.51.100.1"), ports, "routed elsewhere"),
		"to a neighbour":    udpFrame(c.learner, m.mac, m.addr, everywhere["db"].addr, ports, "routed to a neighbour"),
		"to the router":     udpFrame(c.learner, m.mac, m.addr, netip.MustParseAddr("0.0.0.1"), ports, "to the router"),
		"reply to it":       arpMessage(2, c.learner, m.mac, m.mac, m.addr, netip.MustParseAddr("0.0.0.1")),
		"to everybody else": udpFrame(c.learner, m.mac, m.addr, broadcastIPv4, ports, "routed to all"),
	}, everywhere, map[string][]string{})
	// Only the site's gateway may answer. It is asked last, so that its answer comes after all others.
	for _, addr := range []netip.Addr{c.hostAddr(251), netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("8.8.8.8"), c.Lab.Phys.Gateway} {
		c.send(m.station, broadcast, m.arpRequest(addr))
	}
	for deadline := time.Now().Add(waitTimeout); ; {
		frame := c.receive(m.station, deadline)
		if frame == nil {
			c.t.Fatal("the gateway does not answer")
		}
		if len(frame) < 42 || !bytes.Equal(frame[12:22], []byte{0x08, 0x06, 0, 1, 8, 0, 6, 4, 0, 2}) || !bytes.Equal(frame[:6], m.mac) {
			continue
		}
		if by, _ := netip.AddrFromSlice(frame[28:32]); by == c.Lab.Phys.Gateway {
			return
		}
		c.t.Errorf("somebody has answered: %x", frame)
	}
}

// testGuestAsDHCPServer checks that guests can be DHCP servers on a network that allows
// it, but only from their own address.
func (c *learningWorld) testGuestAsDHCPServer(m *clientlessVM, everywhere map[string]*station) {
	c.t.Helper()
	offers := map[string][]byte{
		"offer":               offerFrame(broadcast, m.mac, m.addr, "offer"),
		"offer as the server": offerFrame(broadcast, m.mac, c.Lab.Phys.Gateway, "offer as the server"),
	}
	c.must(c.PutNetwork(c.lanWith(map[string]any{"allowDHCPServer": true})))
	c.eventually(func() string {
		return cmp.Diff("", c.nbctl("--bare", "--columns=match", "find", "ACL", "external_ids:type=dhcpServerGuard"))
	})
	c.nbctl("--wait=hv", "sync")
	all := map[string][]string{}
	for name := range everywhere {
		all[name] = []string{"offer"}
	}
	// Open vSwitch uses its cached flows for a moment longer.
	c.eventually(func() string { return cmp.Diff(all, c.sendAndCollectChecked(m.station, offers, everywhere)) })
	c.must(c.PutNetwork(c.lan))
}

// testAddressChangesBack changes a guest's address and changes it back. OVN must learn it each time.
func (c *learningWorld) testAddressChangesBack(m *clientlessVM, gateway netip.Addr) {
	c.t.Helper()
	for _, n := range []byte{190, 191, 190} {
		c.reopen(m)
		c.runIn(m.netns, "ip", "addr", "flush", "dev", "eth0")
		c.runIn(m.netns, "ip", "neigh", "flush", "dev", "eth0")
		c.runIn(m.netns, "ip", "addr", "add", netip.PrefixFrom(c.hostAddr(n), m.bits).String(), "dev", "eth0")
		c.waitForPing(m.netns, gateway.String()) // while the port changes
		c.waitForLearnedAddress(m, c.hostAddr(n), true)
		c.eventually(func() string { return cmp.Diff([]string{c.hostAddr(n).String()}, c.learnedAddrs(m.mac)) })
		c.nbctl("--wait=hv", "sync")
		c.waitForPing(m.netns, gateway.String())
	}
}

// testTooManyChanges changes a guest's address until the controller accepts no more changes.
func (c *learningWorld) testTooManyChanges(m, neighbour *clientlessVM) {
	c.t.Helper()
	const most = 6
	for n := range byte(most) {
		c.reopen(m)
		c.sendClaim(m, c.hostAddr(50+n))
		c.waitForLearnedAddress(m, c.hostAddr(50+n), true)
	}
	c.reopen(m)
	for n := range byte(5) {
		c.sendClaim(m, c.hostAddr(60+n))
		c.waitForPodEvent(m.pod, "AddressRefused", c.hostAddr(60+n).String()+", claimed by ARP, is not accepted: the port's address has already changed 6 times")
	}
	c.waitForLearnedAddress(m, c.hostAddr(50+most-1), false)
	c.waitForPing(neighbour.netns, c.hostAddr(2).String())
}

// macBindings returns how many rows the learner has in the table MAC_Binding.
func (c *learningWorld) macBindings() int {
	c.t.Helper()
	out, err := c.Lab.Sbctl(c.t.Context(), "--bare", "--columns=_uuid", "find", "MAC_Binding", "logical_port="+podnet.LearnerPortName("lan"))
	c.must(err)
	return len(strings.Fields(out))
}

// waitForFewerBindings waits until the learner has fewer rows than few, and returns the highest number that it saw.
func (c *learningWorld) waitForFewerBindings(few int) (most int) {
	c.t.Helper()
	c.eventually(func() string {
		n := c.macBindings()
		if most = max(n, most); n >= few {
			return fmt.Sprintf("the learner has %d addresses", n)
		}
		return ""
	})
	return most
}

// TestLearningSurvivesARPFlood has one guest claim ten thousand addresses. The controller must stop listening to it,
// and must still learn another guest's address. Then a machine on the physical network advertises ten thousand IPv6
// neighbors, which must not disturb the learning either.
func TestLearningSurvivesARPFlood(t *testing.T) {
	t.Parallel()
	const senders = 10000
	c := newLearningWorld(t, lab.Options{})
	mallory, alice := c.startClientlessVM("mallory", 0), c.startClientlessVM("alice", 0)
	c.nbctl("--wait=hv", "sync")
	began := time.Now()
	stop := mallory.startFlood(senders, func(n int) []byte {
		return arpFrame(broadcast, mallory.mac, mallory.mac, netip.AddrFrom4([4]byte{198, 18, byte(n >> 8), byte(n)}), mallory.addr)
	})
	id := podnet.LearnerName("lan") + ":port:" + mallory.port
	c.eventually(func() string {
		if c.nbctl("--bare", "--columns=_uuid", "find", "ACL", `external_ids:"ovn-dhcp-ipam/id"="`+id+`"`) == "" {
			return "the flooding port is still listened to"
		}
		return ""
	})
	deaf := time.Since(began)
	c.waitForClaimsProcessed(alice, 150)
	heard := time.Since(began)
	c.must(stop())
	flooded := time.Since(began)
	t.Logf("flood of ARP for %v: not listened to after %v, another guest's two addresses learned after %v; %d rows at its end", flooded, deaf, heard, c.waitForFewerBindings(100))
	c.waitForPodEvent(mallory.pod, "TooManyAddresses", "uses more than")
	if diff := c.addressMismatch(mallory, mallory.addr, false); diff != "" {
		t.Errorf("after the flood:\n%s", diff)
	}

	began = time.Now()
	c.must(c.outside.startFlood(senders, func(n int) []byte {
		mac := net.HardwareAddr{2, 0, 0, 9, byte(n >> 8), byte(n)}
		return neighborAdvertisementFrame(mac, mac, netip.AddrFrom16([16]byte{0xfe, 0x80, 14: byte(n >> 8), 15: byte(n)}))
	})())
	flooded = time.Since(began)
	most := c.waitForFewerBindings(100)
	t.Logf("flood of neighbor discovery from outside for %v: %d rows at its end, fewer than 100 %v later", flooded, most, time.Since(began)-flooded)
	c.waitForClaimsProcessed(alice, 152)
	c.testForeignBindings(alice)
}

// testForeignBindings adds MAC bindings of another router. They must cost the controller little work and cause no
// writes.
func (c *learningWorld) testForeignBindings(m *clientlessVM) {
	c.t.Helper()
	c.nbctl("lr-add", "other", "--", "lrp-add", "other", "other-port", "0a:00:00:00:0f:01", "192.0.2.1/24")
	c.nbctl("--wait=hv", "sync")
	// teach inserts MAC bindings of a router port in one transaction.
	teach := func(port, subnet string, mac func(n int) string, rows int) {
		c.t.Helper()
		datapath, err := c.Lab.Sbctl(c.t.Context(), "--bare", "--columns=datapath", "find", "Port_Binding", "logical_port="+port)
		c.must(err)
		var args []string
		for n := range rows {
			args = append(args, "--", "create", "MAC_Binding", "logical_port="+port, "datapath="+strings.TrimSpace(datapath),
				fmt.Sprintf("ip=%s.%d.%d", subnet, n>>8, n&0xff), `mac="`+mac(n)+`"`)
		}
		_, err = c.Lab.Sbctl(c.t.Context(), args[1:]...)
		c.must(err)
	}
	learner := podnet.LearnerPortName("lan")
	nobody := func(n int) string { return fmt.Sprintf("0a:00:00:01:%02x:%02x", n>>8, n&0xff) }
	// cost returns the controller's allocations for some work, which is too short for CPU time. The work ends with a binding
	// for a pinned port: the controller removes that one last.
	cost := func(work func()) float64 {
		c.t.Helper()
		before := c.controllerMetric("go_memstats_mallocs_total")
		work()
		teach(learner, "198.51", func(int) string { return m.mac.String() }, 1)
		c.eventually(func() string {
			if slices.Contains(c.learnedAddrs(m.mac), "198.51.0.0") {
				return "the learner still has what was said before the port was pinned"
			}
			return ""
		})
		return c.controllerMetric("go_memstats_mallocs_total") - before
	}
	written := c.northboundLogSize()
	const rows = 1000
	idle := cost(func() {})
	foreign := cost(func() { teach("other-port", "198.18", nobody, rows) })
	own := cost(func() { teach(learner, "198.19", nobody, rows) })
	c.t.Logf("allocations of the controller: %.0f for nothing, %.0f for %d rows of another router, %.0f for those of its own", idle, foreign, rows, own)
	if c.northboundLogSize() != written {
		c.t.Error("the controller has written to the northbound database")
	}
	if foreign-idle > (own-idle)/2 {
		c.t.Errorf("%d rows of another router have cost the controller %.0f allocations", rows, foreign-idle)
	}
}

// northboundLogSize counts the northbound database's transactions, except those about nb_cfg, which follow earlier changes.
func (c *learningWorld) northboundLogSize() int {
	c.t.Helper()
	log, err := os.ReadFile(filepath.Join(c.Lab.Dir, "central", "ovnnb_db.db"))
	c.must(err)
	return strings.Count(string(log), "OVSDB JSON") - strings.Count(string(log), `"NB_Global":`)
}

// TestPortBindingsAndAnnouncements restarts ovn-controller, which then announces the address of a silent guest. That
// must not pin the guest's port. The controller must also report a port that isn't bound, or is bound on the wrong
// chassis.
func TestPortBindingsAndAnnouncements(t *testing.T) {
	testenv.Declare(t, testenv.OlderOVN)
	t.Parallel()
	c := newLearningWorld(t, lab.Options{Nodes: 2})
	alice, others := c.startClientlessVM("alice", 0), []*clientlessVM{c.startClientlessVM("bob", 0), c.startClientlessVM("carol", 0)}
	away, here := c.Lab.Nodes[1], c.Lab.Nodes[0]
	c.must(away.StopController())
	pod := c.Pod("default", "stranded", 1, "uid-stranded")
	pod.Annotations = map[string]string{c.Annotation(): `{"default/lan":{"mac_address":"02:00:00:00:00:42","role":"secondary","ipam_mode":"dhcp"}}`}
	c.must(c.PutPod(pod))

	c.must(here.StopController())
	c.must(here.StartController())
	if c.hasGuestAnnouncements() {
		c.waitForLearnedAnnouncement(alice)
	}
	for n, m := range others {
		addr := c.hostAddr(150 + byte(n))
		c.eventually(func() string {
			c.sendClaim(m, addr) // lost until the restarted ovn-controller receives packets
			return c.addressMismatch(m, addr, true)
		})
	}
	if diff := c.addressMismatch(alice, alice.addr, false); diff != "" {
		t.Errorf("after OVN's own announcement:\n%s", diff)
	}

	port := podnet.PortName("default/lan", "default", "stranded")
	c.waitForPodEvent(pod, "PortNotBound", "port "+port+" of attachment default/lan should be bound on chassis "+away.Name+", but is still unbound")
	if c.hasZonePerNode() {
		return // A zone of one node has no wrong chassis.
	}
	c.must(here.StopController()) // it would release the binding
	chassis, err := c.Lab.Sbctl(t.Context(), "--bare", "--columns=_uuid", "find", "Chassis", "hostname="+here.Name)
	c.must(err)
	_, err = c.Lab.Sbctl(t.Context(), "set", "Port_Binding", port, "chassis="+strings.TrimSpace(chassis))
	c.must(err)
	c.waitForPodEvent(pod, "PortNotBound", "should be bound on chassis "+away.Name+", but is bound on chassis "+here.Chassis)
}

// waitForLearnedAnnouncement waits until OVN has announced a guest of the first node, and the learner has heard it.
func (c *learningWorld) waitForLearnedAnnouncement(m *clientlessVM) {
	deadline := time.Now().Add(waitTimeout)
	for {
		frame := c.receive(c.uplinks[0], deadline)
		if frame == nil {
			c.t.Fatal("OVN does not announce the address of the silent guest")
		}
		if len(frame) >= 42 && bytes.Equal(frame[6:14], append(slices.Clone(m.mac), 0x08, 0x06)) && bytes.Equal(frame[28:32], m.addr.AsSlice()) {
			break
		}
	}
	c.eventually(func() string {
		if !slices.Contains(c.learnedAddrs(m.mac), m.addr.String()) {
			return "the learner has not heard the announcement"
		}
		return ""
	})
}

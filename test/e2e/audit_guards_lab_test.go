// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/disguise"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// auditedWorld has a pod in audit mode beside one that the grant's selector leaves out, on a network without IPv6.
type auditedWorld struct {
	*world
	audited, enforced *member
	outside           *station
}

// TestAuditGuards checks what still holds for a port in audit mode.
func TestAuditGuards(t *testing.T) {
	t.Parallel()
	w := auditedWorld{world: newWorld(t, site.Options{Lab: lab.Options{Nodes: 2, DNSMasqArgs: []string{"--no-ping"}}})}
	w.audited = w.attachMember("default", "audited", 0, map[string]string{"app": "legacy"})
	w.enforced = w.attachMember("default", "enforced", 0, nil)
	w.runIP(w.Lab.PhysNetns(), "link set %s promisc on", w.Lab.Phys.Bridge)
	w.outside = w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, net.HardwareAddr{2, 0, 0, 0, 0, 9}, w.Lab.Phys.Host(9))
	w.setPortSecurity("lan", "default", "Audit", "podSelector: {matchLabels: {app: legacy}}")
	w.waitForAuditedPorts(w.audited.pod, 1)

	for _, frame := range w.arbitraryFrames() {
		w.waitForFrame(w.audited.station, w.outside, frame)
	}
	w.assertDropped(w.enforced, w.arbitraryFrames())
	w.testFindingsAreNoProblems()
	w.testNoServerOrRouter()
	w.testNoNodeAddress()
	w.testNoCopies()
	w.testRateLimits()
	w.testOwnQoS()
	w.testOwnPolicy()
}

// arbitraryFrames returns frames that only port security drops.
func (w auditedWorld) arbitraryFrames() map[string][]byte {
	mac, addr := stationMAC(1), netip.MustParseAddr("198.51.100.7")
	datagram := func(text string) []byte { return udpFrame(broadcast, mac, addr, broadcastIPv4, discardPorts, text) }
	return map[string][]byte{
		"IPv4":             datagram("IPv4"),
		"IPv6":             udp6Frame(mac, "IPv6"),
		"another protocol": slices.Replace(datagram("protocol"), 12, 14, 0x88, 0xb5),
		"ARP for a third":  arpFrame(broadcast, mac, stationMAC(2), addr, addr),
		"a DHCP client":    w.clientFrame(mac, mac, dhcpv4.MessageTypeInform, "client"),
	}
}

// assertDropped checks that no frame of a pod reaches the outside host. ARP, which follows them, passes every policy.
func (w auditedWorld) assertDropped(from *member, frames map[string][]byte) {
	w.t.Helper()
	arrivals := func(frames map[string][]byte) map[string][]string {
		w.marks++
		marker := from.arpRequest(netip.AddrFrom4([4]byte{198, 18, 0, byte(w.marks)}))
		return w.sendAndCollect(from.station, frames, marker, map[string]*station{"outside": w.outside}, func(string, []byte) {})
	}
	arrivals(nil) // reads the earlier frames
	if got := arrivals(frames); len(got) > 0 {
		w.t.Errorf("these frames of %s pass: %v", from.pod.Name, got)
	}
}

func (w auditedWorld) testFindingsAreNoProblems() {
	oneWay := udpFrame(w.audited.mac, w.outside.mac, w.outside.addr, w.Lab.Phys.Host(31), discardPorts, "one way")
	w.waitForFrame(w.outside, w.audited.station, oneWay)
	w.waitForRemedy(w.audited, w.arbitraryFrames()["IPv4"], "with Enforce: port security drops the frames from "+stationMAC(1).String(), "addresses: 10.1.192.31\n")
	w.waitForReport(0, []string{"status", w.sourceFlag}, "audit:not-ready")
	if out := w.runReport(0, "status", "--problems", w.sourceFlag); strings.Contains(out, "audited") {
		w.t.Errorf("the findings are problems:\n%s", out)
	}
}

func (w auditedWorld) testNoServerOrRouter() {
	from, to := w.audited.station, w.enforced.station
	for _, mac := range []net.HardwareAddr{from.mac, stationMAC(1)} {
		datagram := func(text string) []byte {
			return udpFrame(broadcast, mac, from.addr, broadcastIPv4, discardPorts, text)
		}
		w.assertDropped(w.audited, map[string][]byte{
			"a tag":                  withVLANTag(datagram("tag"), 20),
			"an older kind of tag":   slices.Insert(datagram("older tag"), 12, 0x91, 0, 0, 20),
			"an offer":               offerFrame(broadcast, mac, from.addr, "offer"),
			"DHCP for another":       w.clientFrame(mac, to.mac, dhcpv4.MessageTypeDiscover, "another"),
			"a DHCPv6 reply":         dhcp6Frame(mac, podnet.LinkLocal(mac), [2]uint16{547, 546}, "reply"),
			"a router advertisement": routerAdvertisementFrame(mac, netip.MustParsePrefix("2001:db8:bad::/64"), 200),
		})
	}
	var b disguise.Builder
	for port, p := range map[uint16]disguise.Path{
		68:  {FromMAC: stationMAC(1), ToMAC: w.outside.mac, From: from.addr, To: w.outside.addr},
		546: {FromMAC: stationMAC(1), ToMAC: w.outside.mac, From: podnet.LinkLocal(from.mac), To: podnet.LinkLocal(w.outside.mac)},
	} {
		when := "to " + p.To.String()
		w.waitForDatagrams(when, from, w.outside, b.Ordinary(p, 9))
		w.assertDatagramsDropped(when, from, w.outside, slices.Concat(b.Ordinary(p, port), b.Unusual(p, port), b.Hidden(p, port), b.Tagged(p, port), b.FromRelay(p), b.Forged(p)))
	}
}

// testNoNodeAddress gives the other node new addresses, and takes one away again.
func (w auditedWorld) testNoNodeAddress() {
	own := w.audited.station
	ipv4, ipv6 := w.Lab.Phys.Host(50), netip.MustParseAddr("2001:db8:1::50")
	w.runOnNode(1, "ip", "address", "add", ipv4.String()+"/24", "dev", "br-ex")
	w.runOnNode(1, "ip", "address", "add", ipv6.String()+"/64", "dev", "br-ex", "nodad")
	mac, err := net.ParseMAC(w.macOnNode(1, "br-ex"))
	w.must(err)
	w.waitForRemedy(w.audited, neighborAdvertisementFrame(own.mac, own.mac, ipv6), "a MAC or IP address of a node")

	fromIPv4 := udpFrame(broadcast, own.mac, ipv4, broadcastIPv4, discardPorts, "node's IPv4")
	w.assertDropped(w.audited, map[string][]byte{
		"IPv4":                      fromIPv4,
		"ARP":                       arpFrame(broadcast, own.mac, own.mac, ipv4, ipv4),
		"IPv6":                      dhcp6Frame(own.mac, ipv6, discardPorts, "node's IPv6"),
		"an advertisement":          neighborAdvertisementFrame(own.mac, stationMAC(3), ipv6),
		"the MAC address":           udpFrame(broadcast, mac, own.addr, broadcastIPv4, discardPorts, "node's MAC"),
		"the MAC address in ARP":    arpFrame(broadcast, own.mac, mac, own.addr, own.addr),
		"neighbor discovery by MAC": ether.SolicitationFrame(mac, podnet.LinkLocal(own.mac), netip.MustParseAddr("fe80::77")),
	})
	w.runOnNode(1, "ip", "address", "delete", ipv4.String()+"/24", "dev", "br-ex")
	w.waitForFrame(own, w.outside, fromIPv4)
}

// testNoCopies has the audited pod send from its neighbor's MAC address, and then share one with a further pod, for which
// its port gets the address "unknown".
func (w auditedWorld) testNoCopies() {
	twin := w.attachMember("default", "twin", 0, w.audited.pod.Labels)
	unicast := func(from, to *station, text string) []byte {
		return udpFrame(to.mac, from.mac, from.addr, to.addr, discardPorts, text)
	}
	w.waitForFrame(w.audited.station, w.outside, unicast(w.enforced.station, w.outside, "as the neighbor"))
	shared := &station{mac: stationMAC(4), addr: w.Lab.Phys.Host(32)}
	for _, user := range []*member{w.audited, twin} {
		w.waitForFrame(user.station, w.outside, unicast(shared, w.outside, user.pod.Name))
		w.waitForFrame(w.outside, user.station, unicast(w.outside, shared, user.pod.Name))
		w.waitForFrame(w.outside, w.audited.station, unicast(w.outside, shared, "still, beside "+user.pod.Name))

		w.waitForFrame(w.enforced.station, w.outside, unicast(w.enforced.station, w.outside, "secret"))
		w.waitForFrame(w.outside, w.enforced.station, unicast(w.outside, w.enforced.station, "secret"))
		for _, frame := range w.receiveUntilMarker(w.outside, w.audited.station) {
			if bytes.HasSuffix(frame, []byte("secret")) {
				w.t.Errorf("the audited pod gets a copy: %x", frame)
			}
		}
	}
}

func (w auditedWorld) testRateLimits() {
	mac := stationMAC(1)
	for remedy, flood := range map[string][]byte{
		"send fewer": w.clientFrame(mac, mac, dhcpv4.MessageTypeInform, "flood"),
		"send less":  ether.SolicitationFrame(mac, podnet.LinkLocal(mac), netip.MustParseAddr("fe80::78")),
	} {
		poll.Eventually(w.t, poll.True("trace to say "+remedy, func() bool {
			for range 2000 {
				w.send(w.audited.station, flood[:6], flood)
			}
			return strings.Contains(w.runReport(0, w.traceArgs(w.audited.pod, 0)...), remedy)
		}))
	}
}

func (w auditedWorld) testOwnQoS() {
	const dscp = 10
	w.applyQoS("app: legacy", fmt.Sprintf("{dscp: %d}", dscp))
	unlisted := *w.audited.station
	unlisted.addr = w.Lab.Phys.Host(33)
	w.eventually(func() string { return w.probeTOS(&unlisted, w.outside, dscp<<2) })
	w.assertMatchesParsed()
}

func (w auditedWorld) testOwnPolicy() {
	w.apply(policyYAML("deny", "{podSelector: {matchLabels: {app: legacy}}, policyTypes: [Ingress, Egress]}"))
	w.waitForSwitchACL("allow-related")
	poll.Eventually(w.t, func() error { return w.checkNoPingReply(physicalNetwork, w.audited.addr.String()) })
	frames := w.arbitraryFrames()
	delete(frames, "ARP for a third")
	delete(frames, "a DHCP client")
	w.assertDropped(w.audited, frames)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"bytes"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestDHCPForOtherClients has a pod and a guest lease addresses for other MAC addresses, by broadcast and as relay agents.
func TestDHCPForOtherClients(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--no-ping"}}})
	earlier := w.startPodAndGuest("earlier", nil)
	w.restartWithRecordsOfV030()
	for _, m := range earlier {
		w.waitForLeasesOfOthers(m)
	}

	client := w.attachMember("default", "client", 0, nil)
	server := w.attachMember("default", "server", 0, nil)
	w.send(server.station, broadcast, offerFrame(broadcast, server.mac, server.addr, "offer"))
	later := w.startPodAndGuest("later", nil)
	for _, m := range later {
		discover, err := dhcpv4.NewDiscovery(otherClientOf(m, 0), dhcpv4.WithBroadcast(true))
		w.must(err)
		w.sendDHCP(m, discover)
	}
	for _, m := range append(later, server) {
		w.waitForPodEvent(m.pod, podevent.DHCPMessageDropped, "trace shows what to do")
		if strings.Contains(w.Lab.DHCP.Log(), otherClientOf(m, 0).String()) {
			t.Errorf("the server has got the DISCOVER of %s for another client", m.pod.Name)
		}
	}
	w.assertNoEvent(client.pod, podevent.DHCPMessageDropped)
}

// TestDHCPForOtherClientsAllowed allows it for the whole network.
func TestDHCPForOtherClientsAllowed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{DNSMasqArgs: []string{"--no-ping"}}})
	w.lan = w.lanWith(map[string]any{"allowDHCPServer": true})
	w.must(w.PutNetwork(w.lan))
	for _, m := range w.startPodAndGuest("allowed", nil) {
		w.waitForLeasesOfOthers(m)
	}
}

func (w *world) startPodAndGuest(name string, annotations map[string]string) []*member {
	w.t.Helper()
	pod := w.Pod("default", name, 0, "uid-"+name)
	pod.Annotations = maps.Clone(annotations)
	m := w.machineOnLAN(name + "-vm")
	m.Annotations = annotations
	v := w.startVM(m, 0)
	g := w.bootGuestOnline(v)
	return []*member{
		w.attachAsMember(pod),
		{station: w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr()), pod: v.pod},
	}
}

// restartWithRecordsOfV030 restarts the first node's daemon as if v0.3.0 had attached its pods. Their strict nftables rules
// are still in place, as after an upgrade by way of v0.4.0.
func (w *world) restartWithRecordsOfV030() {
	w.t.Helper()
	w.must(w.StopNode(0, syscall.SIGTERM))
	paths, err := filepath.Glob(filepath.Join(w.StateDir(0), "attachments/*.json"))
	w.must(err)
	for _, path := range paths {
		record, err := os.ReadFile(path)
		w.must(err)
		w.must(os.WriteFile(path, bytes.ReplaceAll(record, []byte(`,"router_known":true`), nil), 0o600))
	}
	w.must(w.StartNode(w.t.Context(), 0))
}

func otherClientOf(m *member, n int) net.HardwareAddr {
	return append(net.HardwareAddr{2, 0x77, byte(n)}, m.mac[3:]...)
}

// waitForLeasesOfOthers gets one lease by broadcast and one as a relay agent. The member must stay reachable.
func (w *world) waitForLeasesOfOthers(m *member) {
	w.t.Helper()
	for i, way := range []dhcpv4.Modifier{dhcpv4.WithBroadcast(true), dhcpv4.WithRelay(m.addr.AsSlice())} {
		discover, err := dhcpv4.NewDiscovery(otherClientOf(m, i), way)
		w.must(err)
		request, err := dhcpv4.NewRequestFromOffer(w.waitForDHCPReply(m, discover, dhcpv4.MessageTypeOffer), way)
		w.must(err)
		w.waitForDHCPReply(m, request, dhcpv4.MessageTypeAck)
	}
	w.waitForReachable(m.addr.String())
}

// waitForDHCPReply repeats a message until its sender gets a reply of a kind.
func (w *world) waitForDHCPReply(m *member, message *dhcpv4.DHCPv4, kind dhcpv4.MessageType) (reply *dhcpv4.DHCPv4) {
	w.t.Helper()
	isReply := func(frame []byte) bool {
		datagram, _ := ether.ParseDatagram(frame)
		reply, _ = dhcpv4.FromBytes(datagram.Payload) // nil for any other frame
		return reply != nil && reply.TransactionID == message.TransactionID && reply.MessageType() == kind
	}
	send := func() { w.sendDHCP(m, message) }
	send()
	if !w.waitForMarker(m.station, send, isReply, func([]byte) {}) {
		w.t.Fatalf("%s gets no %s for %s with giaddr %s", m.pod.Name, kind, message.ClientHWAddr, message.GatewayIPAddr)
	}
	return reply
}

// sendDHCP sends a message from a member's own MAC address, as a client or, if it has a giaddr, as a relay agent.
func (w *world) sendDHCP(m *member, message *dhcpv4.DHCPv4) {
	w.t.Helper()
	source, target, port := netip.IPv4Unspecified(), netip.MustParseAddr("255.255.255.255"), uint16(dhcpv4.ClientPort)
	if !message.GatewayIPAddr.IsUnspecified() {
		source, target, port = m.addr, w.Lab.Phys.Gateway, dhcpv4.ServerPort
	}
	w.send(m.station, broadcast, udpFrame(broadcast, m.mac, source, target, [2]uint16{port, dhcpv4.ServerPort}, string(message.ToBytes())))
}

//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/server4"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// lease returns the DHCP server's lease for a MAC address, or nil if there is none.
func (w *world) lease(mac string) *lab.DHCPLease {
	w.t.Helper()
	leases, err := w.Lab.DHCP.Leases()
	w.must(err)
	for _, l := range leases {
		if l.MAC.String() == mac {
			return &l
		}
	}
	return nil
}

// releaseTries is how often the daemon sends a RELEASE at most, if nobody answers ARP in time.
const releaseTries = 6

// quickRenewalArgs makes clients renew every three seconds, by unicast. quickRebindingArgs has them broadcast their
// REQUESTs a second later, for servers that have moved.
var (
	quickRenewalArgs   = []string{"--dhcp-option=option:T1,3", "--dhcp-option=option:T2,30"}
	quickRebindingArgs = []string{"--dhcp-option=option:T1,3", "--dhcp-option=option:T2,4"}
)

// moveServer restarts the DHCP server with another address on the physical network. After that,
// only a broadcast REQUEST reaches it.
func (w *world) moveServer(now netip.Addr) {
	w.t.Helper()
	w.must(w.Lab.DHCP.Stop())
	bits := w.Lab.Phys.Subnet.Bits()
	w.changePhysAddr("del", netip.PrefixFrom(w.Lab.Phys.Gateway, bits))
	w.changePhysAddr("add", netip.PrefixFrom(now, bits))
	w.must(w.Lab.DHCP.Start(w.t.Context()))
}

// waitForServerID waits until a pod's annotation names a DHCP server.
func (w *world) waitForServerID(pod *corev1.Pod, network string, server netip.Addr) {
	w.t.Helper()
	w.eventually(func() string {
		if e, _ := w.entry(pod, network); e.DHCP.Server != server {
			return fmt.Sprintf("the lease's server is not %s: %+v", server, e.DHCP)
		}
		return ""
	})
}

// waitForServerLog waits until a message is in the DHCP server's log n times.
func (w *world) waitForServerLog(message string, n int) {
	w.t.Helper()
	w.eventually(func() string {
		if got := strings.Count(w.Lab.DHCP.Log(), message); got < n {
			return fmt.Sprintf("%d of %d %s in the server's log", got, n, message)
		}
		return ""
	})
}

// waitForNoLease waits until the DHCP server has no lease of a pod.
func (w *world) waitForNoLease(pod *corev1.Pod) {
	w.t.Helper()
	w.eventually(func() string { return w.describeLease(pod) })
}

// describeLease describes the lease that the DHCP server has for a pod. It returns "" if there is none.
func (w *world) describeLease(pod *corev1.Pod) string {
	w.t.Helper()
	mac := podnet.DeriveMAC("site", pod.Namespace, pod.Name, "default/lan").String()
	if podnet.VMName(pod) != "" {
		mac = podnet.DeriveVMMAC("site", pod.Namespace, podnet.VMName(pod), "default/lan").String()
	}
	if l := w.lease(mac); l != nil {
		return fmt.Sprintf("lease %+v is left", *l)
	}
	return ""
}

// assertLeaseKept checks that the DHCP server still has a virtual machine's lease.
func (w *world) assertLeaseKept(pod *corev1.Pod) {
	w.t.Helper()
	mac := podnet.DeriveVMMAC("site", pod.Namespace, podnet.VMName(pod), "default/lan").String()
	if l := w.lease(mac); l == nil {
		w.t.Errorf("the lease of virtual machine %s was given back:\n%s", pod.Name, w.Lab.DHCP.Log())
	}
}

// startScriptedServer replaces dnsmasq with a server that offers one address, and answers a
// REQUEST with a message of this kind.
// changes are applied to each reply that has an address.
func (w *world) startScriptedServer(offer netip.Addr, kind dhcpv4.MessageType, changes ...dhcpv4.Modifier) (stop func()) {
	w.must(w.Lab.DHCP.Stop())
	var server *server4.Server
	gateway := w.Lab.Phys.Gateway.AsSlice()
	w.must(ns.WithNetNSPath(w.Lab.PhysNetns(), func(ns.NetNS) (err error) {
		server, err = server4.NewServer(w.Lab.Phys.Bridge, &net.UDPAddr{IP: net.IPv4zero, Port: dhcpv4.ServerPort}, func(conn net.PacketConn, _ net.Addr, m *dhcpv4.DHCPv4) {
			answer := dhcpv4.MessageTypeOffer
			if m.MessageType() == dhcpv4.MessageTypeRequest {
				answer = kind
			}
			reply, err := dhcpv4.NewReplyFromRequest(m, dhcpv4.WithMessageType(answer), dhcpv4.WithServerIP(gateway),
				dhcpv4.WithOption(dhcpv4.OptServerIdentifier(gateway)), dhcpv4.WithOption(dhcpv4.OptMessage("not for you")))
			if err == nil && answer != dhcpv4.MessageTypeNak {
				reply.YourIPAddr = offer.AsSlice()
				reply.UpdateOption(dhcpv4.OptSubnetMask(net.CIDRMask(24, 32)))
				reply.UpdateOption(dhcpv4.OptRouter(gateway))
				reply.UpdateOption(dhcpv4.OptIPAddressLeaseTime(time.Hour))
				for _, change := range changes {
					change(reply)
				}
			}
			if err == nil {
				_, _ = conn.WriteTo(reply.ToBytes(), &net.UDPAddr{IP: net.IPv4bcast, Port: dhcpv4.ClientPort})
			}
		})
		return err
	}))
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve() // until Close
	}()
	return func() {
		w.must(server.Close())
		<-done
		w.must(w.Lab.DHCP.Start(w.t.Context()))
	}
}

// addAfterLeaseLoss has Kea lose its leases, and then adds and deletes a pod. It returns the number of DECLINEs.
func (w *world) addAfterLeaseLoss(kea *lab.Kea, held []netip.Addr, name string, node int) (declines int) {
	w.t.Helper()
	w.must(kea.LoseLeases(w.t.Context()))
	before := len(kea.Log())
	pod, netns := w.newPod(name, node)
	call := w.Attach("ADD", pod, w.lan, netns)
	_, addr := resultAddresses(w.t, w.callCNI(node, call))
	if w.vms {
		addr = w.waitForAddressOtherThan(pod, held...)
	}
	log := kea.Log()[before:]
	if slices.Contains(held, addr.Addr()) {
		w.t.Errorf("%s got %s, which another pod holds", name, addr)
	}
	for _, taken := range held {
		declined := strings.Contains(log, "DHCPDECLINE for addr "+taken.String())
		if declined {
			declines++
		}
		if !declined && strings.Contains(log, "lease "+taken.String()+" has been allocated") {
			w.t.Errorf("%s has not declined %s:\n%s", name, taken, log)
		}
	}
	if !w.vms {
		w.waitForPing(netns, held[0].String())
	}
	call.Command = "DEL"
	w.callCNI(node, call)
	w.must(w.Delete("pod", pod.Namespace, pod.Name))
	return declines
}

// assertNotReleased checks that the DHCP server has seen no RELEASE of a guest.
func (w *world) assertNotReleased(g *lab.Guest) {
	w.t.Helper()
	for line := range strings.Lines(w.Lab.DHCP.Log()) {
		if strings.Contains(line, "DHCPRELEASE") && strings.Contains(line, g.MAC.String()) {
			w.t.Errorf("the guest's lease was released: %s", line)
		}
	}
}

// splitPool returns 20 addresses for each server of a load-balancing pair. first is the last byte of the first address.
func (w *world) splitPool(first byte) []lab.Pool {
	return []lab.Pool{
		{First: w.Lab.Phys.Host(first), Last: w.Lab.Phys.Host(first + 19)},
		{First: w.Lab.Phys.Host(first + 20), Last: w.Lab.Phys.Host(first + 39), Machine: 1},
	}
}

// assertNoDHCPv4From checks that the DHCP server has heard no DHCPv4 from a MAC address.
func (w *world) assertNoDHCPv4From(mac fmt.Stringer) {
	w.t.Helper()
	for line := range strings.Lines(w.Lab.DHCP.Log()) {
		if strings.Contains(line, mac.String()) && (strings.Contains(line, "DHCPDISCOVER") || strings.Contains(line, "DHCPREQUEST")) {
			w.t.Errorf("the DHCP server was asked: %s", line)
		}
	}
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
	w.send(m.station, broadcast, udpFrame(broadcast, m.mac, source, target, [2]uint16{port, dhcpv4.ServerPort}, withOwnClientID(message)))
}

func (w *world) startDnsmasqIn(netns, device string, args ...string) *lab.DHCPServer {
	w.t.Helper()
	server, err := w.Lab.StartDnsmasqIn(w.t.Context(), netns, device, args...)
	w.must(err)
	return server
}

// waitForLogged waits until a server has logged a kind of message about an address.
func (w *world) waitForLogged(server *lab.DHCPServer, kind string, addr netip.Addr) {
	w.t.Helper()
	w.eventually(func() string {
		for line := range strings.Lines(server.Log()) {
			if strings.Contains(line, kind) && strings.Contains(line, " "+addr.String()+" ") {
				return ""
			}
		}
		return fmt.Sprintf("the server has logged no %s for %s", kind, addr)
	})
}

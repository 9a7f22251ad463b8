// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// eventsAbout returns the messages of a machine's Events that name an address.
func (w *world) eventsAbout(v *vm, addr netip.Addr) string {
	w.t.Helper()
	var messages []string
	for _, e := range w.podEvents(v.pod) {
		if strings.Contains(e.Message, addr.String()+" ") {
			messages = append(messages, e.Message)
		}
	}
	return strings.Join(messages, "\n")
}

// TestEchoedInformIsNoLease has dnsmasq return an address of the guest's choice in the ACK to an INFORM, with a
// lease time and the transaction ID of a REQUEST that reaches no server.
func TestEchoedInformIsNoLease(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	v := w.newVM("vm1", 0)
	g := w.startGuest(v)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	w.waitForGuestReachable(g, v.addr)

	guest := w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr())
	frame := func(kind dhcpv4.MessageType, to netip.Addr, more ...dhcpv4.Modifier) []byte {
		m, err := dhcpv4.New(append(more, dhcpv4.WithMessageType(kind), dhcpv4.WithHwAddr(v.mac),
			dhcpv4.WithTransactionID(dhcpv4.TransactionID{1, 2, 3, 4}), dhcpv4.WithClientIP(guest.addr.AsSlice()))...)
		w.must(err)
		return ether.UDPFrame(v.mac, broadcast, netip.AddrPortFrom(guest.addr, dhcpv4.ClientPort), netip.AddrPortFrom(to, dhcpv4.ServerPort), m.ToBytes())
	}
	stolen := w.hostPrefix(20).Addr()
	inform := frame(dhcpv4.MessageTypeInform, broadcastIPv4, dhcpv4.WithYourIP(stolen.AsSlice()), dhcpv4.WithRequestedOptions(dhcpv4.OptionIPAddressLeaseTime))
	request := frame(dhcpv4.MessageTypeRequest, w.hostPrefix(251).Addr())
	w.eventually(func() string { // the REQUEST has to come before the answer
		// The watcher must also hold where the node's rules don't drop the INFORM. With the userspace datapath, only those in
		// the pod are in effect, and the daemon soon restores them.
		w.runIn(v.netns, "nft", "flush", "ruleset")
		w.send(guest, broadcast, inform)
		w.send(guest, broadcast, request)
		if w.eventsAbout(v, stolen) != "" {
			return ""
		}
		return fmt.Sprintf("no Event about %s", stolen)
	})
	if diff := w.vmAddressMismatch(v, podnet.StateBound, v.addr); diff != "" {
		t.Fatalf("port after the echo (-want +got):\n%s", diff)
	}
	w.waitForPodEvent(v.pod, watcher.ReasonAddressRefused, "answer to an INFORM")
}

// TestSecondLeaseKeepsFirst has a guest lease with a DUID, as an initramfs does, and then with its MAC address.
func TestSecondLeaseKeepsFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	v := w.newVM("vm1", 0)
	g := w.addGuest(v)
	first := w.restartDHCPClient(g, 1, duidArgs(1)...)
	w.waitForVMAddress(v, podnet.StateBound, first)

	out := w.runIn(g.Netns, "busybox", "udhcpc", "-f", "-q", "-n", "-t", "20", "-i", "eth0", "-s", "/bin/true")
	_, out, _ = strings.Cut(out, "lease of ")
	out, _, _ = strings.Cut(out, " ")
	leased, err := netip.ParseAddr(out)
	w.must(err)
	second := netip.PrefixFrom(leased, first.Bits())
	w.runIn(g.Netns, "ip", "addr", "add", netip.PrefixFrom(leased, 32).String(), "dev", "eth0")
	w.eventually(func() string {
		if w.eventsAbout(v, leased) == "" {
			return fmt.Sprintf("no Event about %s", leased)
		}
		return ""
	})
	if events := w.eventsAbout(v, leased); !strings.Contains(events, leased.String()+" in addition to "+first.Addr().String()) {
		t.Fatalf("Events about the second lease: %s", events)
	}
	w.waitForVMAddress(v, podnet.StateBound, first)
	w.waitForGuestReachable(g, first)

	w.runIn(g.Netns, "ip", "addr", "del", first.String(), "dev", "eth0")
	w.waitForVMAddress(v, podnet.StateBound, second)
}

// TestRenewalFromUnknownAddress has a guest with an open port renew leases that its node doesn't know. The request must
// leave the node if the address is free, but not if it is the gateway's, or that of a pod on another node.
func TestRenewalFromUnknownAddress(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	victim := w.attachMember("default", "db", 1, nil)
	v := w.newVM("vm1", 0)
	g := w.addGuest(v)
	w.runIn(g.Netns, "ip", "link", "set", "eth0", "up")
	guest := w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr())
	uplink := map[string]*station{"uplink": w.openStationIn(w.Lab.PhysNetns(), w.Lab.Nodes[0].Name, nil, netip.Addr{})}
	w.must(w.Lab.DHCP.Stop()) // an answer could pin the port

	// renew sends a REQUEST, ARP and a datagram from an address, and returns those that leave the node.
	round := 0
	renew := func(from netip.Addr) []string {
		round++
		m, err := dhcpv4.New(dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest), dhcpv4.WithHwAddr(v.mac), dhcpv4.WithClientIP(from.AsSlice()))
		w.must(err)
		frames := map[string][]byte{
			"REQUEST":  udpFrame(broadcast, v.mac, from, broadcastIPv4, [2]uint16{68, 67}, fmt.Sprint(string(m.ToBytes()), "round ", round)),
			"ARP":      arpFrame(broadcast, v.mac, v.mac, from, w.Lab.Phys.Host(250)),
			"datagram": udpFrame(broadcast, v.mac, from, broadcastIPv4, [2]uint16{9, 9}, "forged"),
		}
		marker := udpFrame(broadcast, v.mac, guest.addr, broadcastIPv4, [2]uint16{9, 9}, fmt.Sprint("marker ", round))
		return w.sendAndCollect(guest, frames, marker, uplink, func(string, []byte) {})["uplink"]
	}
	for _, taken := range []netip.Addr{victim.addr, w.Lab.Phys.Gateway} {
		w.eventually(func() string {
			e, _ := w.entry(v.pod, "default/lan")
			w.waitForFlows(0)
			if left := renew(taken); len(left) > 0 {
				t.Fatalf("the guest has sent %q from %s", left, taken)
			}
			return cmp.Diff(taken.String(), e.DHCP.Source.String())
		})
	}
	w.eventually(func() string { return cmp.Diff([]string{"REQUEST"}, renew(w.Lab.Phys.Host(77))) })
}

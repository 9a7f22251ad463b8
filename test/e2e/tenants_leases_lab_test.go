//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// forgeriesPerRound keeps two rounds within the burst of a port's rate limit.
const forgeriesPerRound = 40

var clientMessageTypes = []dhcpv4.MessageType{
	dhcpv4.MessageTypeRelease, dhcpv4.MessageTypeDecline, dhcpv4.MessageTypeRequest, dhcpv4.MessageTypeDiscover, dhcpv4.MessageTypeInform,
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func clientIDOption(mac net.HardwareAddr) dhcpv4.Option {
	return dhcpv4.OptClientIdentifier(append([]byte{1}, mac...))
}

// messageAbout returns a station's message with the identifier and the address of a client.
func (w *serviceWorld) messageAbout(kind dhcpv4.MessageType, from, client *station) *dhcpv4.DHCPv4 {
	w.t.Helper()
	m, err := dhcpv4.New(dhcpv4.WithHwAddr(from.mac), dhcpv4.WithMessageType(kind), dhcpv4.WithOption(clientIDOption(client.mac)),
		dhcpv4.WithOption(dhcpv4.OptServerIdentifier(w.service.Addr(0).AsSlice())))
	w.must(err)
	if kind == dhcpv4.MessageTypeRelease || kind == dhcpv4.MessageTypeInform {
		m.ClientIPAddr = client.addr.AsSlice()
	} else {
		m.UpdateOption(dhcpv4.OptRequestedIPAddress(client.addr.AsSlice()))
	}
	return m
}

func frameToServers(from net.HardwareAddr, source netip.Addr, payload []byte) []byte {
	return ether.UDPFrame(from, broadcast, netip.AddrPortFrom(source, dhcpv4.ClientPort), netip.AddrPortFrom(broadcastIPv4, dhcpv4.ServerPort), payload)
}

// forgeMessage returns a frame with a message of one kind about the victim's lease, in a generated form.
func (w *serviceWorld) forgeMessage(random *rand.Rand, kind dhcpv4.MessageType, from, victim *station) []byte {
	w.t.Helper()
	const afterType, afterOwnID = 240 + 3, 240 + 3 + 9
	m := w.messageAbout(kind, from, victim)
	if kind == dhcpv4.MessageTypeRequest && random.IntN(2) == 0 {
		m.ClientIPAddr = victim.addr.AsSlice()
		m.DeleteOption(dhcpv4.OptionRequestedIPAddress)
	}
	if random.IntN(4) == 0 { // The identifier alone may be enough for a server.
		m.ClientIPAddr = oneOf(random, from.addr, netip.IPv4Unspecified()).AsSlice()
	}
	if random.IntN(2) == 0 { // The host name's code is lower than that of the message type.
		m.UpdateOption(dhcpv4.OptHostName("forged"))
	}
	payload := m.ToBytes()
	switch random.IntN(4) {
	case 0:
		payload = dhcpwire.Encode(m)
	case 1: // The victim's identifier follows the sender's own.
		payload = slices.Insert([]byte(withOwnClientID(m)), afterOwnID, dhcpv4.OptionsFromList(clientIDOption(victim.mac)).ToBytes()...)
	case 2: // The type follows a harmless one.
		m.UpdateOption(dhcpv4.OptMessageType(dhcpv4.MessageTypeDiscover))
		payload = slices.Insert(dhcpwire.Encode(m), afterType, dhcpv4.OptionsFromList(dhcpv4.OptMessageType(kind)).ToBytes()...)
	}
	return frameToServers(from.mac, oneOf(random, from.addr, victim.addr, netip.IPv4Unspecified()), payload)
}

// waitForServerToCatchUp returns when the server has answered a message that a member sends after all its others.
func (w *serviceWorld) waitForServerToCatchUp(m *member) {
	w.t.Helper()
	discover, err := dhcpv4.NewDiscovery(m.mac, dhcpv4.WithBroadcast(true))
	w.must(err)
	w.waitForDHCPReply(m, discover, dhcpv4.MessageTypeOffer)
}

// waitForLeaseRecords returns the server's records of an address, once it has any.
func (w *serviceWorld) waitForLeaseRecords(addr netip.Addr) (records []string) {
	w.t.Helper()
	w.eventually(func() string {
		var err error
		if records, err = w.service.LeaseRecords(0, addr); len(records) == 0 {
			return fmt.Sprintf("the server has no record of %s: %v", addr, err)
		}
		return ""
	})
	return records
}

// assertLeaseUntouched compares the server's records of an address before and after a member has sent its messages.
func (w *serviceWorld) assertLeaseUntouched(addr netip.Addr, sender *member, what string, send func()) {
	w.t.Helper()
	before := w.waitForLeaseRecords(addr)
	send()
	w.waitForServerToCatchUp(sender)
	w.eventually(func() string { // dnsmasq may just be rewriting its file.
		if now, err := w.service.LeaseRecords(0, addr); !slices.Equal(now, before) {
			return fmt.Sprintf("after %s, the records of %s are %q (%v), and were %q", what, addr, now, err, before)
		}
		return ""
	})
}

// bootGuestAsMember boots a VM's guest, and opens its interface.
func (w *serviceWorld) bootGuestAsMember(v *vm) (*member, *lab.Guest) {
	w.t.Helper()
	g := w.bootGuestOnline(v)
	return &member{w.openStation(g.Netns, "eth0", v.mac, v.addr.Addr()), v.pod}, g
}

// TestMessagesAffectOnlyOwnLease has a pod and a guest that send generated DHCP messages about another client's lease. The node can't
// read a guest's options, so against its other messages than RELEASE and INFORM the server has to match clients by MAC address.
func TestMessagesAffectOnlyOwnLease(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	withEachServer(t, func(w *serviceWorld) {
		random := rand.New(rand.NewPCG(seed.FromEnv(w.t), 0))
		w.startServer(0)
		victim, pod := w.attachMember("default", "victim", 1, nil), w.attachMember("default", "forger", 0, nil)
		guest, _ := w.bootGuestAsMember(w.newVM("guest", 0))
		forge := func(from, victim *member, kinds ...dhcpv4.MessageType) func() {
			return func() {
				for range forgeriesPerRound {
					w.send(from.station, broadcast, w.forgeMessage(random, oneOf(random, kinds...), from.station, victim.station))
				}
			}
		}
		w.assertLeaseUntouched(victim.addr, pod, "a pod's messages", forge(pod, victim, clientMessageTypes...))
		// A DISCOVER opens the guest's port, and asks for DHCP from its source address to pass.
		discover := []byte(withOwnClientID(w.messageAbout(dhcpv4.MessageTypeDiscover, guest.station, guest.station)))
		w.send(guest.station, broadcast, frameToServers(guest.mac, victim.addr, discover))
		w.eventually(func() string {
			if e, _ := w.entry(guest.pod, "default/lan"); e.DHCP.Source != victim.addr {
				return fmt.Sprintf("the guest's entry lacks the source of its DISCOVER: %+v", e.DHCP)
			}
			return ""
		})
		w.waitForFlows(0)
		w.assertLeaseUntouched(victim.addr, guest, "a guest's RELEASE or INFORM", forge(guest, victim, dhcpv4.MessageTypeRelease, dhcpv4.MessageTypeInform))

		// From outside the cluster, such a message does end the lease.
		before := w.waitForLeaseRecords(victim.addr)
		outside := w.openStation(w.addSiteHost("outside", "02:70:00:00:00:01", w.hostPrefix(40)), "eth0", net.HardwareAddr{2, 0x70, 0, 0, 0, 1}, w.hostPrefix(40).Addr())
		w.eventually(func() string {
			w.send(outside, broadcast, w.forgeMessage(random, dhcpv4.MessageTypeRelease, outside, victim.station))
			if now, _ := w.service.LeaseRecords(0, victim.addr); slices.Equal(now, before) {
				return "the forged messages are harmless even without the node's filters"
			}
			return ""
		})

		w.scope.ByMAC = true
		w.replaceReservations(lab.Reservation{MAC: macOfPod("matched"), Addr: w.Lab.Phys.Host(60)}) // The first victim still uses its address.
		victim = w.attachMember("default", "matched", 1, nil)
		w.assertLeaseUntouched(victim.addr, guest, "a guest's messages", forge(guest, victim, clientMessageTypes...))
	}, lab.ServerDnsmasq)
}

// TestPodSendsNoDHCP has a pod without capabilities that sends messages which look just like the node's.
func TestPodSendsNoDHCP(t *testing.T) {
	t.Parallel()
	w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerDhcpd})
	w.scope = lab.Scope{LeaseTime: time.Hour, T1: 30 * time.Minute, T2: 50 * time.Minute, Pools: w.splitPool(100)}
	w.startServer(0)
	victim, pod := w.attachMember("default", "victim", 0, nil), w.attachMember("default", "forger", 0, nil)
	for kind, client := range map[dhcpv4.MessageType]*member{dhcpv4.MessageTypeDecline: victim, dhcpv4.MessageTypeRelease: pod} {
		frame := frameToServers(pod.mac, pod.addr, []byte(withOwnClientID(w.messageAbout(kind, pod.station, client.station))))
		w.assertLeaseUntouched(client.addr, pod, "a pod's "+kind.String(), func() {
			w.setMark(pod.station, 0)
			w.send(pod.station, broadcast, frame)
			w.setMark(pod.station, rawlink.NodeMark)
		})
	}
	w.callCNI(0, w.Attach("DEL", pod.pod, w.lan, "sandbox-default-forger"))
	w.waitForRelease(pod.addr)
}

// waitForRelease waits until ISC dhcpd has logged the RELEASE of an address.
func (w *serviceWorld) waitForRelease(addr netip.Addr) {
	w.t.Helper()
	w.eventually(func() string {
		if !strings.Contains(w.service.Log(0), fmt.Sprintf("DHCPRELEASE of %s ", addr)) {
			return "the server has got no RELEASE of " + addr.String()
		}
		return ""
	})
}

// TestGuestNamesOnlyOwnAddress checks which values of ciaddr leave a guest's port, before and after its address has changed.
func TestGuestNamesOnlyOwnAddress(t *testing.T) {
	t.Parallel()
	w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerDhcpd})
	reserve := func(host byte) lab.Reservation {
		return lab.Reservation{MAC: macOfVM("vm1"), Addr: w.Lab.Phys.Host(host)}
	}
	w.scope = lab.Scope{LeaseTime: time.Hour, T1: 30 * time.Minute, T2: 50 * time.Minute, Reservations: []lab.Reservation{reserve(60)}}
	w.startServer(0)
	guest, g := w.bootGuestAsMember(w.newVM("vm1", 0))
	outside := w.openStationIn(w.Lab.PhysNetns(), w.Lab.Phys.Bridge, nil, w.Lab.Phys.Gateway)
	check := func(other netip.Addr) {
		t.Helper()
		frames := map[string][]byte{}
		typeFirst, hostNameFirst := dhcpwire.Encode, (*dhcpv4.DHCPv4).ToBytes
		add := func(name string, kind dhcpv4.MessageType, ciaddr netip.Addr, encode func(*dhcpv4.DHCPv4) []byte) {
			// No server knows this hardware type, so the messages change no lease.
			m, err := dhcpv4.New(dhcpv4.WithHwAddr(guest.mac), dhcpv4.WithHWType(200), dhcpv4.WithMessageType(kind),
				dhcpv4.WithClientIP(ciaddr.AsSlice()), dhcpv4.WithOption(dhcpv4.OptHostName("vm1")))
			w.must(err)
			frames[name] = frameToServers(guest.mac, netip.IPv4Unspecified(), fmt.Appendf(encode(m), "%20d", len(frames)))
		}
		add("allowed: rebinding of systemd-networkd", dhcpv4.MessageTypeRequest, guest.addr, hostNameFirst)
		add("allowed: DISCOVER of systemd-networkd", dhcpv4.MessageTypeDiscover, netip.IPv4Unspecified(), hostNameFirst)
		add("allowed: INFORM", dhcpv4.MessageTypeInform, guest.addr, typeFirst)
		add("allowed: REQUEST for a lease that the node has missed", dhcpv4.MessageTypeRequest, other, typeFirst)
		add("allowed: DISCOVER with an old address", dhcpv4.MessageTypeDiscover, other, typeFirst)
		add("RELEASE", dhcpv4.MessageTypeRelease, other, typeFirst)
		add("RELEASE with the host name first", dhcpv4.MessageTypeRelease, other, hostNameFirst)
		add("INFORM", dhcpv4.MessageTypeInform, other, typeFirst)
		w.assertOnlyAllowedArrive(guest.station, outside, frames)
	}
	check(w.Lab.Phys.Host(61))

	missed := w.Lab.Phys.Host(63)
	renewal, err := dhcpv4.New(dhcpv4.WithHwAddr(guest.mac), dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest), dhcpv4.WithBroadcast(true),
		dhcpv4.WithClientIP(missed.AsSlice()), dhcpv4.WithOption(dhcpv4.OptHostName("vm1")))
	w.must(err)
	renew := func() { w.send(guest.station, broadcast, frameToServers(guest.mac, missed, renewal.ToBytes())) }
	isRenewal := func(frame []byte) bool { return bytes.HasSuffix(frame, renewal.ToBytes()) }
	if !w.waitForMarker(outside, renew, isRenewal, func([]byte) {}) {
		t.Error("systemd-networkd can't renew a lease that the node doesn't know")
	}

	w.replaceReservations(reserve(62))
	w.must(g.Stop(t.Context()))
	w.must(g.Start(t.Context()))
	moved := w.waitForAddressOtherThan(guest.pod, guest.addr).Addr()
	w.waitForGuestOnline(g)
	guest.station = w.openStation(g.Netns, "eth0", guest.mac, moved) // The first socket has seen its interface go down.
	check(w.Lab.Phys.Host(61))
	w.send(guest.station, broadcast, frameToServers(guest.mac, guest.addr, w.messageAbout(dhcpv4.MessageTypeRelease, guest.station, guest.station).ToBytes()))
	w.waitForRelease(guest.addr)
}

// TestGuestCannotChooseServer has a guest that makes dnsmasq behind a relay agent name another host as the server (RFC 5107). dnsmasq
// then does so in all later replies. A default deny passes DHCP to the server that the guest's entry names.
func TestGuestCannotChooseServer(t *testing.T) {
	t.Parallel()
	w := newServiceWorld(t, 1, lab.ServiceConfig{Kind: lab.ServerDnsmasq, Relayed: true})
	w.scope = lab.Scope{LeaseTime: time.Hour, T1: 30 * time.Minute, T2: 50 * time.Minute, Pools: w.splitPool(100)}
	w.startServer(0)
	guest, _ := w.bootGuestAsMember(w.newVM("vm1", 0))
	chosen := net.IP{198, 51, 100, 7}
	reboot := func(hostName string, options ...dhcpv4.Option) {
		t.Helper()
		m, err := dhcpv4.New(dhcpv4.WithHwAddr(guest.mac), dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest), dhcpv4.WithBroadcast(true))
		w.must(err)
		for _, option := range append(options, dhcpv4.OptHostName(hostName), dhcpv4.OptRequestedIPAddress(guest.addr.AsSlice())) {
			m.UpdateOption(option)
		}
		var entry podnet.Entry
		w.eventually(func() string { // A daemon that has just started may not watch the port yet.
			if named := w.waitForDHCPReply(guest, m, dhcpv4.MessageTypeAck).ServerIdentifier(); !named.Equal(chosen) {
				t.Fatalf("%s: dnsmasq names %s, so the test shows nothing", hostName, named)
			}
			if entry, _ = w.entry(guest.pod, "default/lan"); !strings.Contains(entry.DHCP.Renewal.Identity, hex.EncodeToString([]byte(hostName))) {
				return fmt.Sprintf("the entry lacks the lease of %s: %+v", hostName, entry.DHCP)
			}
			return ""
		})
		if entry.DHCP.Server != w.service.Addr(0) {
			t.Errorf("%s: the entry names the server %s, want %s", hostName, entry.DHCP.Server, w.service.Addr(0))
		}
	}
	reboot("with-option", dhcpv4.OptRelayAgentInfo(dhcpv4.OptGeneric(dhcpv4.ServerIdentifierOverrideSubOption, chosen)))
	reboot("without-option")
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(w.StartNode(t.Context(), 0))
	reboot("after-restart")
}

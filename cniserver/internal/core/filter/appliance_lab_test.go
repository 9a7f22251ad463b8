// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package filter

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestRouterRules checks where the rules at the pod's end let a router's frames go. The grants are as large as they can be.
func TestRouterRules(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC, a.IPv6 = "02:00:00:00:00:01", &state.IPv6{}
	gateway := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	pod, node := listenOn(t, "net1"), listenOn(t, "other")
	// expect installs rules, and checks the destination with which a frame arrives. nil means that it is dropped.
	expect := func(name string, rules [][]expr.Any, payload []byte, want net.HardwareAddr) {
		t.Helper()
		if err := replaceChain("net1", "net1", nftables.ChainHookEgress, rules); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		frame := slices.Concat(gateway, a.HardwareAddr(), payload)
		_, err := pod.WriteTo(frame, &packet.Addr{HardwareAddr: gateway})
		var got net.HardwareAddr
		if !errors.Is(err, unix.ENOBUFS) {
			got = awaitDestination(t, node, frame)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s: the frame goes to %q, want %q", name, got, want)
		}
	}
	grant := func(routed, onLink []netip.Prefix) state.Attachment {
		granted := a
		privileges := &podnet.ApplianceGrant{Privileges: podnet.Privileges{RoutedPrefixes: routed}, OnLink: onLink}
		granted.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: privileges}}
		return granted
	}
	most := func(format string) (prefixes []netip.Prefix) {
		for i := range podnet.MaxRoutedPrefixes {
			prefixes = append(prefixes, netip.MustParsePrefix(fmt.Sprintf(format, i+1)))
		}
		return prefixes
	}
	advertisement := func(target string) []byte {
		header := slices.Concat([]byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, 24, unix.IPPROTO_ICMPV6, 255}, podnet.LinkLocal(a.HardwareAddr()).AsSlice(), make([]byte, 16))
		return slices.Concat(header, []byte{neighborAdvertisement, 0, 0, 0, 0, 0, 0, 0}, netip.MustParseAddr(target).AsSlice())
	}
	from := func(source string) []byte {
		return slices.Concat([]byte{8, 0, 0x45, 0, 0, 20, 0, 0, 0, 0, 1, 253, 0, 0}, netip.MustParseAddr(source).AsSlice(), make([]byte, 4))
	}

	all6 := leaseIndependentFilterRules(grant([]netip.Prefix{netip.MustParsePrefix("::/0")}, most("2001:db8:%d::/63")))
	expect("advertisement on the link", all6, advertisement("2001:db8:32:1::1"), gateway)
	expect("link-local advertisement", all6, advertisement("fe80::1"), gateway)
	expect("advertisement beside the link", all6, advertisement("2001:db8:32:2::1"), nil)
	many6 := leaseIndependentFilterRules(grant(most("2001:db8:%d::/49"), most("2001:db8:%d::/63")))
	expect("advertisement in the last prefix", many6, advertisement("2001:db8:32:7000::1"), nil)
	// Whether the largest grant fits into a socket's default buffers depends on the kernel. This fits on none.
	expect("more rules than any grant needs", slices.Repeat(many6, 8), advertisement("2001:db8:32:7000::1"), nil)

	lease := netip.MustParsePrefix("10.1.0.7/23")
	router := grant([]netip.Prefix{netip.MustParsePrefix("10.0.0.0/9")}, most("10.%d.0.0/23"))
	expect("own address", sourceFilterRules(router, lease), from("10.1.0.7"), gateway)
	expect("routed source", sourceFilterRules(router, lease), from("10.32.2.1"), gateway)
	expect("neighbor's source", sourceFilterRules(router, lease), from("10.1.1.8"), a.HardwareAddr())
	expect("source beside the prefix", sourceFilterRules(router, lease), from("10.128.0.1"), a.HardwareAddr())
	expect("lost address", sourceFilterRules(router, netip.Prefix{}), from("10.1.0.7"), nil)
	expect("lost address without a grant", sourceFilterRules(a, netip.Prefix{}), from("10.1.0.7"), nil)
}

// awaitDestination waits for a frame that equals sent except for its destination, and returns that.
func awaitDestination(t *testing.T, at *packet.Conn, sent []byte) net.HardwareAddr {
	t.Helper()
	if err := at.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	for buf := make([]byte, 2000); ; {
		n, _, err := at.ReadFrom(buf)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Equal(buf[6:n], sent[6:]) {
			return buf[:6]
		}
	}
}

// experimentalEtherType is reserved for local experiments (IEEE 802).
const experimentalEtherType = 0x88b5

// TestBackupFilter moves a virtual MAC address between a guest and another member, after KubeVirt's rename.
func TestBackupFilter(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	virtual, client, group := net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}, net.HardwareAddr{2, 0, 0, 0, 0, 9}, net.HardwareAddr{1, 0, 0x5e, 0, 0, 18}
	a := cnitest.EnterPod(t, 1500, 0)
	a.VM, a.HostIfName = "vm1", "other"
	granted := podnet.Privileges{VirtualMACs: []string{virtual.String()}}
	a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: granted}}}
	newTestNode(t).apply(a)
	must(kubevirt.Bridge(a.Netns, a.IfName))
	port := kubevirt.LinksOf(a.IfName).Port
	cnitest.RunIP(t, "link set", port, "nomaster") // so that its socket gets what the bridge would
	cnitest.RunIP(t, "link set", port, "up")
	// Unlike a socket for ETH_P_ALL, these read after the filter.
	guest, network := listenFor(t, port, experimentalEtherType), listenFor(t, "other", experimentalEtherType)
	send := func(at *packet.Conn, to, from net.HardwareAddr) {
		_, err := at.WriteTo(slices.Concat(to, from, bigEndian(experimentalEtherType), make([]byte, 46)), &packet.Addr{HardwareAddr: to})
		must(err)
	}
	// guestGets sends a frame for the virtual MAC address and a marker. On one processor, a veth pair keeps their order.
	guestGets := func() (got bool) {
		send(network, virtual, client)
		send(network, client, client)
		must(guest.SetReadDeadline(time.Now().Add(time.Minute)))
		for frame := make([]byte, 100); !bytes.HasPrefix(frame, client); {
			_, _, err := guest.ReadFrom(frame)
			must(err)
			got = got || bytes.HasPrefix(frame, virtual)
		}
		return got
	}
	var processor unix.CPUSet
	must(unix.SchedGetaffinity(0, &processor))
	for cpu := 0; processor.Count() > 1; cpu++ {
		processor.Clear(cpu)
	}
	must(unix.SchedSetaffinity(0, &processor)) // EnterPod has locked the thread, which ends with the test

	if !guestGets() {
		t.Error("the guest gets no frame although no other member has the address")
	}
	for range 3 {
		// The entry would expire if this process stalled, so the other member keeps advertising.
		poll.Eventually(t, poll.True("the backup to get no frame, also after a repair of the rules", func() bool {
			send(network, group, virtual)
			newTestNode(t).apply(a)
			return !guestGets()
		}))
		send(guest, group, virtual)
		if !guestGets() {
			t.Error("the new master gets no frame after its first advertisement")
		}
	}
}

// TestStationRules sends DHCP messages whose chaddr differs from their sender's MAC address in one byte. It installs the
// rules anew for each, as a repair does.
func TestStationRules(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC = "02:00:00:00:00:01"
	granted := &podnet.ApplianceGrant{Privileges: podnet.Privileges{Stations: 1}}
	a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: granted}}
	pod, node := listenOn(t, "net1"), listenOn(t, "other")
	broadcast, station := net.HardwareAddr{255, 255, 255, 255, 255, 255}, net.HardwareAddr{2, 0, 0x7f, 0x80, 0xfe, 0xff}
	for differing := -1; differing < len(station); differing++ {
		if err := replaceChain("net1", "net1", nftables.ChainHookEgress, leaseIndependentFilterRules(a)); err != nil {
			t.Fatal(err)
		}
		chaddr := slices.Clone(station)
		if differing >= 0 {
			chaddr[differing] ^= 4
		}
		m, err := dhcpv4.NewDiscovery(chaddr, dhcpv4.WithBroadcast(true)) // so that it arrives unchanged
		if err != nil {
			t.Fatal(err)
		}
		payload := m.ToBytes()
		frame := slices.Concat(broadcast, station, []byte{8, 0, 0x45, 0}, bigEndian(uint16(28+len(payload))),
			[]byte{0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}, netip.IPv4Unspecified().AsSlice(), broadcast[:4],
			[]byte{0, 68, 0, 67}, bigEndian(uint16(8+len(payload))), []byte{0, 0}, payload)
		_, err = pod.WriteTo(frame, &packet.Addr{HardwareAddr: broadcast})
		if dropped := errors.Is(err, unix.ENOBUFS); dropped != (differing >= 0) {
			t.Errorf("a message from %s for %s is sent with the error %v", station, chaddr, err)
		}
		if err == nil && awaitDestination(t, node, frame) == nil {
			t.Errorf("a message for %s doesn't arrive", chaddr)
		}
	}
}

// TestStationGetsGuestsEndedLease has the server give a station the address that the node has lost for its guest.
// Until then no MAC address may use it, although port security may still allow it.
func TestStationGetsGuestsEndedLease(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC = "02:00:00:00:00:01"
	granted := &podnet.ApplianceGrant{Privileges: podnet.Privileges{Stations: 1}}
	a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: granted}}
	ended := netip.MustParseAddr("192.0.2.7")
	pod, node := listenOn(t, "net1"), listenOn(t, "other")
	gateway, station := net.HardwareAddr{2, 0, 0, 0, 0, 2}, net.HardwareAddr{2, 0, 0, 0, 0, 3}
	for _, open := range []bool{false, true} {
		a.Adoption = &podnet.Adoption{Open: open}
		a.AddEndedLease(ended)
		for _, ofStations := range [][]netip.Addr{nil, {ended}} {
			if err := replaceChain("net1", "net1", nftables.ChainHookEgress, sourceFilterRules(a, netip.MustParsePrefix("192.0.2.8/24"), ofStations...)); err != nil {
				t.Fatal(err)
			}
			for _, sender := range []net.HardwareAddr{a.HardwareAddr(), station} {
				frame := slices.Concat(gateway, sender, []byte{8, 0, 0x45, 0, 0, 20, 0, 0, 0, 0, 1, 253, 0, 0}, ended.AsSlice(), make([]byte, 4))
				_, err := pod.WriteTo(frame, &packet.Addr{HardwareAddr: gateway})
				passes := !errors.Is(err, unix.ENOBUFS) && slices.Equal(awaitDestination(t, node, frame), gateway)
				if want := ofStations != nil; passes != want {
					t.Errorf("with an open range %t and the stations %v, the packet from %s passes: %t", open, ofStations, sender, passes)
				}
			}
		}
	}
}

// TestBroadcastReplyRules sends DHCP messages without the broadcast flag, and compares all bytes of what arrives.
func TestBroadcastReplyRules(t *testing.T) {
	a := cnitest.EnterPod(t, 1500, 0)
	a.MAC = "02:00:00:00:00:01"
	granted := &podnet.ApplianceGrant{Privileges: podnet.Privileges{Stations: 1}}
	appliance := &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: granted}}
	pod, node := listenOn(t, "net1"), listenOn(t, "other")
	for name, c := range map[string]struct {
		static            *podnet.Static
		ciaddr            net.IP
		checksum, flagged bool
	}{
		"with a checksum":    {appliance, net.IPv4zero, true, true},
		"without a checksum": {appliance, net.IPv4zero, false, true},
		"with an address":    {appliance, net.IPv4(192, 0, 2, 1), true, false},
		"without privileges": {nil, net.IPv4zero, true, false},
	} {
		a.Static = c.static
		if err := replaceChain("net1", "net1", nftables.ChainHookEgress, leaseIndependentFilterRules(a)); err != nil {
			t.Fatal(err)
		}
		m, err := dhcpv4.NewDiscovery(a.HardwareAddr(), dhcpv4.WithClientIP(c.ciaddr), dhcpv4.WithBroadcast(false))
		if err != nil {
			t.Fatal(err)
		}
		frame := broadcastFrameOf(m, c.checksum)
		if _, err := pod.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if c.flagged {
			m.SetBroadcast()
		}
		t.Logf("waiting for the message %s", name)
		awaitDestination(t, node, broadcastFrameOf(m, c.checksum))
	}
}

// broadcastFrameOf returns a frame with a client's message, with or without a UDP checksum.
func broadcastFrameOf(m *dhcpv4.DHCPv4, withChecksum bool) []byte {
	payload := m.ToBytes()
	addrs, length := []byte{0, 0, 0, 0, 255, 255, 255, 255}, bigEndian(uint16(8+len(payload)))
	datagram := slices.Concat([]byte{0, 68, 0, 67}, length, []byte{0, 0}, payload)
	if withChecksum {
		var sum uint32
		for word := range slices.Chunk(slices.Concat(addrs, []byte{0, unix.IPPROTO_UDP}, length, datagram, make([]byte, len(datagram)%2)), 2) {
			sum += uint32(binary.BigEndian.Uint16(word))
		}
		binary.BigEndian.PutUint16(datagram[udpChecksumOffset:], ^uint16(sum%0xffff))
	}
	return slices.Concat([]byte{255, 255, 255, 255, 255, 255}, m.ClientHWAddr, []byte{8, 0, 0x45, 0}, bigEndian(uint16(20+len(datagram))),
		[]byte{0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}, addrs, datagram)
}

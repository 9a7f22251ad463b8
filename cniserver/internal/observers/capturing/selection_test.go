// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

const (
	portIndex   = 1000
	uplinkIndex = 1001
	ownVLAN     = 100
)

var (
	ownMAC      = net.HardwareAddr{2, 0, 0x80, 0, 0, 1}
	stationMAC  = net.HardwareAddr{2, 0, 0x80, 0, 0, 2}
	neighborMAC = net.HardwareAddr{2, 0, 0x80, 0, 0, 3}
	routerMAC   = net.HardwareAddr{2, 0, 0x80, 0, 0, 4}
	virtualMAC  = net.HardwareAddr{0, 0, 0x5e, 0, 1, 1}
	ownIP       = netip.MustParseAddr("192.0.2.10")
	ownIP6      = netip.MustParseAddr("2001:db8::10")
	routerIP    = netip.MustParseAddr("192.0.2.1")
	routerIP6   = netip.MustParseAddr("fe80::1")
)

func newSelection(allFrames bool, atPort, atUplink int) *selection {
	return &selection{
		allFrames: allFrames,
		uplinks:   map[string]uplinks{"physnet": {devices: map[int]string{atUplink: "eth0"}}},
		ports: []*port{{
			nadKey: "shop/lan", index: atPort, segment: state.Segment{PhysicalNetwork: "physnet", VLAN: ownVLAN}, wasLive: true,
			mac: capture.MAC(ownMAC), stations: []capture.MAC{capture.MAC(stationMAC)}, virtualMACs: []capture.MAC{capture.MAC(virtualMAC)},
			addrs: []netip.Addr{ownIP, ownIP6},
		}},
	}
}

func udp(from, to net.HardwareAddr, host netip.Addr, port uint16, payload []byte) []byte {
	return ether.UDPFrame(from, to, netip.AddrPortFrom(host, 67), netip.AddrPortFrom(host, port), payload)
}

func dhcpFor(client, from, to net.HardwareAddr, xid byte) []byte {
	message := make([]byte, 240)
	message[7] = xid
	copy(message[28:], client)
	return udp(from, to, routerIP, capture.PortDHCPClient, message)
}

func data(from, to net.HardwareAddr) []byte { return udp(from, to, routerIP, 53, []byte("data")) }

// segmentFrame is a frame on the workload's VLAN, and says when a capture takes it.
type segmentFrame struct {
	frame              []byte
	byDefault, withAll bool
}

func (f segmentFrame) isWanted(allFrames bool) bool { return f.byDefault || allFrames && f.withAll }

func segmentFrames() map[string]segmentFrame {
	all := ether.Broadcast()
	advertisement := append([]byte{capture.RouterAdvertisement}, make([]byte, 15)...)
	return map[string]segmentFrame{
		"an OFFER by broadcast":            {dhcpFor(ownMAC, routerMAC, all, 1), true, true},
		"an OFFER for a station":           {dhcpFor(stationMAC, routerMAC, all, 1), true, true},
		"the node's renewal":               {dhcpFor(ownMAC, neighborMAC, routerMAC, 1), true, true},
		"DHCPv6":                           {udp(routerMAC, ownMAC, routerIP6, capture.PortDHCPv6Client, nil), true, true},
		"ARP for its address":              {ether.ARPRequest(routerMAC, routerIP, ownIP), true, true},
		"a rival for its address":          {ether.ARPRequest(neighborMAC, ownIP, routerIP), true, true},
		"a solicitation":                   {ether.SolicitationFrame(routerMAC, routerIP6, ownIP6), true, true},
		"a link-local solicitation":        {ether.SolicitationFrame(routerMAC, routerIP6, ether.LinkLocal(ownMAC)), true, true},
		"a router advertisement":           {ether.Encapsulate(routerMAC, all, routerIP6, routerIP6, capture.ProtocolICMPv6, 255, advertisement), true, true},
		"data for it":                      {data(routerMAC, ownMAC), false, true},
		"data from a station":              {data(stationMAC, routerMAC), false, true},
		"an OFFER for a neighbor":          {frame: dhcpFor(neighborMAC, routerMAC, all, 1)},
		"a neighbor's ARP":                 {frame: ether.ARPRequest(neighborMAC, ownIP.Next(), routerIP)},
		"a neighbor's solicitation":        {frame: ether.SolicitationFrame(neighborMAC, ownIP6.Next(), routerIP6)},
		"a neighbor's broadcast":           {frame: data(neighborMAC, all)},
		"flooded data for a neighbor":      {frame: data(routerMAC, neighborMAC)},
		"data for a rival for its address": {frame: udp(routerMAC, neighborMAC, ownIP, 53, nil)},
	}
}

func (s *selection) takes(index int, isOutgoing bool, frame []byte, vlan int) bool {
	received := packet{time: time.Now(), index: index, isOutgoing: isOutgoing}
	_, ok := s.placeOf(received, capture.ReadHeaders(ether.WithVLANTag(frame, vlan)))
	return ok
}

func TestSelection(t *testing.T) {
	for name, f := range segmentFrames() {
		for _, all := range []bool{false, true} {
			s := newSelection(all, portIndex, uplinkIndex)
			atPort := s.takes(portIndex, true, f.frame, 0)
			atUplink := s.takes(uplinkIndex, false, f.frame, ownVLAN)
			if want := f.isWanted(all); atPort != want || atUplink != want {
				t.Errorf("%s, all frames %v: taken at the port %v, at the uplink %v, want %v", name, all, atPort, atUplink, want)
			}
			if s.takes(uplinkIndex, false, f.frame, 0) || s.takes(uplinkIndex+1, false, f.frame, ownVLAN) {
				t.Errorf("%s is taken on another VLAN or device", name)
			}
		}
	}
}

func TestAnswerOnWrongVLANIsTaken(t *testing.T) {
	s := newSelection(false, portIndex, uplinkIndex)
	s.ports[0].remember(capture.ReadHeaders(dhcpFor(ownMAC, ownMAC, routerMAC, 1)))
	for xid, want := range map[byte]bool{1: true, 2: false} {
		if got := s.takes(uplinkIndex, false, dhcpFor(ownMAC, routerMAC, ownMAC, xid), 0); got != want {
			t.Errorf("exchange %d: taken %v, want %v", xid, got, want)
		}
	}
}

func TestWorkloadCannotWidenSelection(t *testing.T) {
	s := newSelection(true, portIndex, uplinkIndex)
	forged := dhcpFor(neighborMAC, neighborMAC, routerMAC, 1)
	s.ports[0].remember(capture.ReadHeaders(forged))
	if !s.takes(portIndex, false, forged, 0) {
		t.Error("a forged frame is not taken at the port")
	}
	for _, frame := range [][]byte{forged, data(routerMAC, neighborMAC), data(routerMAC, virtualMAC)} {
		if s.takes(uplinkIndex, false, frame, ownVLAN) || s.takes(uplinkIndex, false, frame, 0) {
			t.Errorf("%x may be another workload's, and is taken at the uplink", frame)
		}
	}
	s.ports[0].wasLive = false
	if s.takes(uplinkIndex, false, data(routerMAC, ownMAC), ownVLAN) {
		t.Error("data is taken for a MAC address that the pod has only asked for")
	}
}

func TestRemovedPort(t *testing.T) {
	s := newSelection(true, portIndex, uplinkIndex)
	for _, test := range []struct {
		frame string
		after time.Duration
		want  bool
	}{
		{"data for it", -time.Second, true},
		{"data for it", time.Second, false},
		{"ARP for its address", time.Second, false},
		{"an OFFER by broadcast", time.Second, true},
		{"an OFFER by broadcast", lateFrames, false},
	} {
		p := s.ports[0]
		p.removed = time.Now()
		h := capture.ReadHeaders(ether.WithVLANTag(segmentFrames()[test.frame].frame, ownVLAN))
		if got := p.isConcernedAtUplink(h, p.removed.Add(test.after)); got != test.want {
			t.Errorf("%s, %v after the removal: taken %v, want %v", test.frame, test.after, got, test.want)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A guest may have further DHCP clients behind its NIC, called stations. The guest's own Port reports the first message of
// each as a NewClient. The caller then watches the station as another Port on the same interface.

// NewClient is a DISCOVER, REQUEST or BOOTP request from a MAC address that is not the port's. Its chaddr is that address.
// Only a Port with HearsClients reports it; any other reports a ForeignMAC.
type NewClient struct {
	MAC net.HardwareAddr
	// Frame is the request, in a form that can be sent again.
	Frame []byte
}

func (NewClient) sighting() {}

// stationClasses are the kinds of frames that matter for a station, which has no IPv6.
const stationClasses = replies | messages | arpAndForeign

// SetStations makes a watched port ignore the frames from these MAC addresses, in place of those of the previous call. The
// port keeps its socket, and so its pending requests. A few more of these frames may still be reported.
func (w *Watcher) SetStations(key string, macs []net.HardwareAddr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.taps[key]
	if t == nil {
		return
	}
	macs = slices.DeleteFunc(slices.Clone(macs), func(mac net.HardwareAddr) bool { return len(mac) != 6 })
	if err := t.socket.changeFilter(func() { t.stations = macs }); err != nil {
		w.cfg.Log.Warn("can't make a guest's port ignore its nested DHCP clients", "port", key, "interface", t.Interface, "err", err)
	}
}

// isStationOf reports whether a frame that stationsFilter has accepted concerns this station.
func (t *watchedPort) isStationOf(frame []byte, toGuest bool) bool {
	if toGuest {
		return hasChaddr(frame, t.MAC)
	}
	return bytes.Equal(frame[6:12], t.MAC)
}

// hasChaddr reports whether a frame with UDP over IPv4 has a MAC address in the place of a DHCP message's chaddr.
func hasChaddr(frame []byte, mac net.HardwareAddr) bool {
	offset := chaddrOffset + 4*int(frame[ether.HeaderLen]&0xf)
	return len(frame) > offset && bytes.HasPrefix(frame[offset:], mac)
}

// keepWholeFrames changes a filter that keeps only the head of some frames, such as those from other MAC addresses.
func keepWholeFrames(filter []bpf.Instruction) {
	for i := range filter {
		if filter[i] == (bpf.RetConstant{Val: frameHead}) {
			filter[i] = bpf.RetConstant{Val: wholeFrame}
		}
	}
}

// withoutUDPChecksum returns a copy of a frame with a UDP datagram over IPv4. The guest may have left the checksum to its
// NIC, so the copy has none.
func withoutUDPChecksum(frame []byte) []byte {
	const checksumOffset = 6
	frame = slices.Clone(frame)
	packet := frame[ether.HeaderLen:]
	headerLen := 4 * int(packet[0]&0xf)
	binary.BigEndian.PutUint16(packet[headerLen+checksumOffset:], 0)
	return frame
}

// asksForLease reports whether a frame is a DHCP client's request for a lease, in the name of the frame's sender.
func asksForLease(frame []byte) bool {
	d, ok := ether.ParseDatagram(frame)
	if !ok || d.To != dhcpv4.ServerPort {
		return false
	}
	m, err := dhcp.Decode(withMagicCookie(d.Payload))
	if err != nil || m.OpCode != dhcpv4.OpcodeBootRequest || !bytes.Equal(m.ClientHWAddr, frame[6:12]) {
		return false
	}
	return slices.Contains([]dhcpv4.MessageType{dhcpv4.MessageTypeDiscover, dhcpv4.MessageTypeRequest, bootp}, m.MessageType())
}

// stationsPerSocket keeps stationsFilter within net.core.optmem_max, and its jumps within 255 instructions.
const stationsPerSocket = podnet.MaxStations

// stationsFilter returns the BPF program that accepts the enabled kinds of frames of each station. It compares MAC addresses
// only for ARP and DHCP, so the cost of other frames doesn't grow with the stations.
func stationsFilter(stations []*watchedPort) []bpf.Instruction {
	source := storeSourceMAC()
	chaddr := storeMAC(bpf.LoadIndirect{Off: chaddrOffset, Size: 4}, bpf.LoadIndirect{Off: chaddrOffset + 4, Size: 2})
	arp := slices.Concat(source, acceptStations(stations, arpAndForeign, frameHead))
	fromGuest := slices.Concat(
		[]bpf.Instruction{
			bpf.LoadAbsolute{Off: 12, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_ARP, SkipTrue: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_RARP, SkipFalse: uint8(len(arp))},
		},
		arp,
		dropUnlessUDP(fragmentOffset),
		[]bpf.Instruction{
			bpf.LoadIndirect{Off: ether.HeaderLen + 2, Size: 2}, // destination port
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: dhcpv4.ServerPort, SkipTrue: 3},
			bpf.LoadIndirect{Off: ether.HeaderLen, Size: 2}, // source port
		},
		dropUnless(bpf.JumpEqual, dhcpv4.ServerPort),
		source,
		acceptStations(stations, messages, wholeFrame),
	)
	return filterByDirection(fromGuest, slices.Concat(dropUnlessReply(), chaddr, acceptStations(stations, replies, wholeFrame)))
}

// acceptStations returns BPF instructions that keep some bytes of the frame if storeMAC has stored the address of a station for
// which a class is enabled, and else drop the frame.
func acceptStations(stations []*watchedPort, c frameClass, bytes uint32) (out []bpf.Instruction) {
	for _, s := range stations {
		if s.enabled&c == 0 {
			continue
		}
		accept := []bpf.Instruction{bpf.RetConstant{Val: bytes}}
		if c == messages && s.IgnoresOtherClients {
			accept = append(dropUnlessClient(s.MAC), accept...)
		}
		out = append(out, ifStoredMAC(s.MAC, accept...)...)
	}
	return append(out, bpf.RetConstant{Val: 0})
}

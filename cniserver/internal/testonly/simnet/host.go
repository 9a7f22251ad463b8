// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// Host is an IPv4 host that answers ARP and pings as Linux does with its default settings.
type Host struct {
	MAC net.HardwareAddr

	segment       *Segment
	nic           *netInterface
	addrs         []netip.Addr
	isPaused      bool
	neighbors     map[netip.Addr]*neighbor
	reachableTime time.Duration
	// pingReplies says for each echo request of the host whether it was answered.
	pingReplies []bool
	// pinged counts the echo requests that have reached the host, and addrChanges the calls of SetAddr.
	pinged, addrChanges int
	// onDHCP is the host's DHCP client or server, or nil.
	onDHCP func(d ether.Datagram, frame []byte)

	router      netip.Addr
	anycastAddr netip.Addr
	anycastMAC  net.HardwareAddr
	discards    []func(frame []byte) bool
}

func newHost(nic *netInterface, mac net.HardwareAddr, addrs []netip.Addr) *Host {
	h := &Host{MAC: mac, segment: nic.segment, nic: nic, addrs: addrs, neighbors: map[netip.Addr]*neighbor{}}
	h.reachableTime = baseReachableTime/2 + choose(h.segment.seed, "reachable time of "+mac.String(), 0, baseReachableTime)
	nic.receivers = append(nic.receivers, h.receive)
	return h
}

// Addr returns the host's first address, or the zero Addr.
func (h *Host) Addr() netip.Addr {
	h.segment.mu.Lock()
	defer h.segment.mu.Unlock()
	if len(h.addrs) == 0 {
		return netip.Addr{}
	}
	return h.addrs[0]
}

// AddAddr gives the host a further address, which it announces once.
func (h *Host) AddAddr(addr netip.Addr) { h.segment.locked(func() { h.addAddr(addr) }) }

// ChangeAddr replaces the host's addresses with one, which it announces once.
func (h *Host) ChangeAddr(addr netip.Addr) {
	h.segment.locked(func() {
		h.addrs = nil
		h.addAddr(addr)
	})
}

// SetAddr replaces the host's addresses with one, or with none if that is the zero Addr. Like Linux, the host doesn't announce it, and
// removes it after its lifetime, which may be Forever. changed is called with the Segment's lock now, and at the removal.
func (h *Host) SetAddr(addr netip.Addr, lifetime time.Duration, changed func()) {
	h.segment.mu.Lock()
	defer h.segment.mu.Unlock()
	defer changed()
	h.addrChanges++
	h.addrs = nil
	if !addr.IsValid() {
		return
	}
	h.addrs = []netip.Addr{addr}
	if own := h.addrChanges; lifetime != Forever {
		h.segment.after(lifetime, func() {
			if h.addrChanges == own {
				h.addrs = nil
				changed()
			}
		})
	}
}

func (h *Host) addAddr(addr netip.Addr) {
	h.addrs = append(h.addrs, addr)
	h.send(ether.ARPRequest(h.MAC, addr, addr))
}

// SetPaused says whether the host neither sends nor receives.
func (h *Host) SetPaused(isPaused bool) { h.segment.locked(func() { h.isPaused = isPaused }) }

// SetReachableTime sets how long the host trusts an ARP reply. Linux does that for 15 to 45 seconds.
func (h *Host) SetReachableTime(d time.Duration) { h.segment.locked(func() { h.reachableTime = d }) }

// Ping sends an echo request from the host's first address, and reports after a second whether it was answered.
func (h *Host) Ping(addr netip.Addr) (isAnswered bool) { return h.PingFrom(h.Addr(), addr, 0) }

// SendPing sends an echo request from the host's first address, and doesn't wait for the answer.
func (h *Host) SendPing(addr netip.Addr) {
	h.segment.locked(func() { h.sendPing(h.addrs[0], addr, 0) })
}

// CountPings returns how many echo requests have reached the host.
func (h *Host) CountPings() (count int) {
	h.segment.locked(func() { count = h.pinged })
	return count
}

// ownEchoData fills the host's own echo requests, and tells them from the node's probes.
const ownEchoData = 'h'

// PingFrom is like Ping, with any of the host's addresses and the least size of the IP packet.
func (h *Host) PingFrom(from, to netip.Addr, size int) (isAnswered bool) {
	var number int
	h.segment.locked(func() { number = h.sendPing(from, to, size) })
	time.Sleep(time.Second)
	h.segment.locked(func() { isAnswered = h.pingReplies[number] })
	return isAnswered
}

// sendPing returns the index of its request in pingReplies.
func (h *Host) sendPing(from, to netip.Addr, size int) int {
	const headersLen = 28
	data := bytes.Repeat([]byte{ownEchoData}, max(0, size-headersLen))
	number := len(h.pingReplies)
	h.pingReplies = append(h.pingReplies, false)
	h.sendEcho(ipv4.ICMPTypeEcho, from, to, append(binary.BigEndian.AppendUint32(nil, uint32(number)), data...))
	return number
}

func (h *Host) send(frame []byte) {
	if !h.isPaused {
		h.nic.send(frame, nil)
	}
}

func (h *Host) receive(frame []byte) {
	isUnicast := frame[0]&1 == 0
	if h.isPaused || !h.accepts(frame) {
		return
	}
	if packet, ok := ether.ParseARP(frame); ok {
		h.receiveARP(packet, isUnicast)
	}
	if d, ok := ether.ParseDatagram(frame); ok && h.onDHCP != nil {
		h.onDHCP(d, frame)
	}
	if message, from, ok := ether.IPPayload(frame, unix.IPPROTO_ICMP); ok {
		h.receiveICMP(from, netip.AddrFrom4([4]byte(frame[ether.HeaderLen+16:])), message)
	}
}

func (h *Host) receiveICMP(from, to netip.Addr, message []byte) {
	const headerLen = 8
	if len(message) < headerLen || !slices.Contains(h.addrs, to) {
		return
	}
	switch ipv4.ICMPType(message[0]) {
	case ipv4.ICMPTypeEcho:
		h.pinged++
		h.sendEcho(ipv4.ICMPTypeEchoReply, to, from, message[4:])
	case ipv4.ICMPTypeEchoReply:
		isOwn := bytes.Count(message[headerLen:], []byte{ownEchoData}) == len(message)-headerLen
		if number := binary.BigEndian.Uint32(message[4:]); isOwn && number < uint32(len(h.pingReplies)) {
			h.pingReplies[number] = true
		}
	}
}

func (h *Host) sendEcho(kind ipv4.ICMPType, from, to netip.Addr, body []byte) {
	h.withNeighbor(h.nextHop(to), func(mac net.HardwareAddr) { h.send(echoFrame(kind, h.MAC, mac, from, to, body)) })
}

// echoFrame builds an echo request or reply. body begins with the identifier.
func echoFrame(kind ipv4.ICMPType, fromMAC, toMAC net.HardwareAddr, from, to netip.Addr, body []byte) []byte {
	const hopLimit = 64
	message := append([]byte{byte(kind), 0, 0, 0}, body...)
	binary.BigEndian.PutUint16(message[2:], ether.PlainChecksum(message))
	return ether.Encapsulate(fromMAC, toMAC, from, to, unix.IPPROTO_ICMP, hopLimit, message)
}

// SendRequest broadcasts an ARP request, whatever the host's cache says.
func (h *Host) SendRequest(addr netip.Addr) {
	h.segment.locked(func() { h.send(ether.ARPRequest(h.MAC, h.sourceFor(addr), addr)) })
}

// SendRARP announces a guest as QEMU does at the end of a migration, even if the guest is paused.
func (h *Host) SendRARP() {
	frame := ether.ARPRequest(h.MAC, netip.IPv4Unspecified(), netip.IPv4Unspecified())
	copy(frame[12:], []byte{0x80, 0x35})
	h.segment.locked(func() { h.nic.send(frame, nil) })
}

// KeepCheckingAddress makes the host behave as NetworkManager does while it checks an address: it takes another host's ARP probe
// for a conflict (n_acd_handle_packet). The host then falls silent.
func (h *Host) KeepCheckingAddress() {
	h.segment.mu.Lock()
	defer h.segment.mu.Unlock()
	h.nic.receivers = append(h.nic.receivers, func(frame []byte) {
		p, ok := ether.ParseARP(frame)
		if ok && !p.IsReply && p.Sender.IsUnspecified() && slices.Contains(h.addrs, p.Target) && !bytes.Equal(p.SenderMAC, h.MAC) {
			h.isPaused = true
		}
	})
}

// SendProbe broadcasts an ARP probe, as a switch that tracks devices does.
func (h *Host) SendProbe(addr netip.Addr) {
	h.segment.locked(func() { h.send(ether.ARPRequest(h.MAC, netip.IPv4Unspecified(), addr)) })
}

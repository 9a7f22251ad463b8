// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package watcher

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// frameInterpreter interprets the frames of one port. It accepts any content, since the guest
// can send what it likes.
type frameInterpreter struct {
	mac      net.HardwareAddr
	further  []net.HardwareAddr // Port.FurtherMACs
	requests pendingRequests
	// granted is the lease in the latest ACK.
	granted dhcp.Lease
	// suspectUntil is the time until which replies that the guest could have forged are ignored.
	suspectUntil time.Time
	// hearsClients is Port.HearsClients.
	hearsClients bool
}

// classify returns the class of a frame, without looking at the frame's payload.
func (l *frameInterpreter) classify(frame []byte, toGuest bool) frameClass {
	kind := uint16(0)
	if len(frame) >= ether.HeaderLen {
		kind = ether.Type(frame)
	}
	switch own := kind != 0 && bytes.Equal(frame[6:12], l.mac); {
	case toGuest && kind == unix.ETH_P_IPV6:
		return announcements
	case toGuest:
		return replies
	case kind != 0 && isVRRPMAC(frame[6:12]) && !isVRRPMAC(l.mac):
		return virtualMACs
	case own && kind == unix.ETH_P_IP:
		return messages
	case own && kind == unix.ETH_P_IPV6:
		return neighbors
	default:
		return arpAndForeign
	}
}

// interpretFrame returns what a frame shows about the guest, or nil if the frame is of no interest. It keeps no
// reference to the frame.
func (l *frameInterpreter) interpretFrame(now time.Time, frame []byte, toGuest bool) Sighting {
	if len(frame) < ether.HeaderLen {
		return nil
	}
	source := frame[6:12]
	if toGuest && ether.Type(frame) == unix.ETH_P_IPV6 {
		return l.interpretNeighborDiscovery(frame, true)
	}
	if toGuest {
		d, ok := ether.ParseDatagram(frame)
		if !ok || d.From != dhcpv4.ServerPort || d.To != dhcpv4.ClientPort {
			return nil
		}
		return l.interpretReply(now, d.Payload, source, ipv4Source(frame))
	}
	if ether.IsAnnouncementFrame(frame) {
		return nil // the node has sent it, so it doesn't show that the guest runs or uses the address
	}
	if !bytes.Equal(source, l.mac) {
		if l.hearsClients && asksForLease(frame) {
			return NewClient{MAC: slices.Clone(source), Frame: withoutUDPChecksum(frame)}
		}
		if group := frame[0]&1 != 0 && !bytes.Equal(frame[:6], ether.Broadcast()); group && !isVRRPMAC(source) {
			// A hypervisor that puts the pod's interface on a bridge gives it another MAC address.
			// The pod's kernel joins multicast groups from there (RFC 3376, RFC 3810).
			return nil
		}
		if fromLinkLocal(frame) && !isVRRPMAC(source) {
			return nil // that bridge has a link-local address, and answers a router's ping to all nodes
		}
		return ForeignMAC{slices.Clone(source)}
	}
	switch ether.Type(frame) {
	case unix.ETH_P_ARP:
		return l.interpretARP(frame)
	case unix.ETH_P_RARP:
		return RARP{}
	case unix.ETH_P_IPV6:
		return l.interpretNeighborDiscovery(frame, false)
	}
	d, ok := ether.ParseDatagram(frame)
	if !ok || d.To == dhcpv4.ServerPort && l.canBeEchoedAsLease(d.Payload) {
		l.markGuestSuspect(now)
	}
	if end := parseReleaseOrDecline(frame); end != nil {
		return end
	}
	switch {
	case !ok:
		return nil
	case d.From == dhcpv4.ServerPort && d.To == dhcpv4.ClientPort:
		return ServerTraffic{}
	case d.To != dhcpv4.ServerPort, ether.OnBehalf.IsOn(frame):
		return nil
	}
	seen := l.interpretClientMessage(now, d.Payload, ipv4Source(frame))
	if ether.Replayed.IsOn(frame) {
		return nil // Its answer counts, but the client has not started over, and may have its lease by now.
	}
	return seen
}

// fromLinkLocal reports whether a frame has an IPv6 packet with a link-local source.
func fromLinkLocal(frame []byte) bool {
	if len(frame) < ether.HeaderLen+ether.IPv6HeaderLen || ether.Type(frame) != unix.ETH_P_IPV6 {
		return false
	}
	return netip.AddrFrom16([16]byte(frame[ether.HeaderLen+8:])).IsLinkLocalUnicast()
}

// interpretARP decodes an ARP packet (RFC 826) from the guest.
func (l *frameInterpreter) interpretARP(frame []byte) Sighting {
	arp, ok := ether.ParseARP(frame)
	if !ok {
		return nil
	}
	if !bytes.Equal(arp.SenderMAC, l.mac) {
		return l.interpretOtherSender(arp.SenderMAC)
	}
	return ARP{Sender: arp.Sender, Target: arp.Target, Gratuitous: arp.Sender == arp.Target}
}

// ipv4Source returns the source address of a frame that has a whole IPv4 header.
func ipv4Source(frame []byte) netip.Addr { return addrFromBytes(frame[ether.HeaderLen:][12:16]) }

// isUnicast reports whether a frame that has a whole IPv4 header is addressed to one host.
func isUnicast(frame []byte) bool {
	return frame[0]&1 == 0 && dhcp.IsHost(addrFromBytes(frame[ether.HeaderLen:][16:20]))
}

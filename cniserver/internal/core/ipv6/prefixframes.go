// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// shortestPrefix is the length of a whole site's prefix (RFC 6177). A shorter one is no link's, and would cover other sites.
const shortestPrefix = 48

// prefixFilter passes the router advertisements and the messages of DHCPv6 servers that the node's end of a port sends to the
// workload. The workload can't forge those: what it sends arrives there.
func prefixFilter() []bpf.Instruction {
	const payload = ether.HeaderLen + ether.IPv6HeaderLen
	drop := bpf.RetConstant{Val: 0}
	require := func(load bpf.Instruction, value uint32) []bpf.Instruction {
		return []bpf.Instruction{load, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, drop}
	}
	nextHeader, accept := bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 1}, bpf.RetConstant{Val: 0xffff}
	advertisement := append(require(bpf.LoadAbsolute{Off: payload, Size: 1}, ether.RouterAdvertisement), accept)
	return slices.Concat(
		require(bpf.LoadAbsolute{Off: 12, Size: 2}, ether.TypeIPv6),
		require(bpf.LoadExtension{Num: bpf.ExtType}, unix.PACKET_OUTGOING),
		require(bpf.LoadExtension{Num: bpf.ExtVLANTagPresent}, 0),
		[]bpf.Instruction{nextHeader, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.ProtocolICMPv6, SkipTrue: uint8(len(advertisement))}},
		advertisement,
		require(nextHeader, ether.ProtocolUDP),
		// A workload can make other UDP services, such as DNS, repeat its own bytes, so the source port counts too.
		require(bpf.LoadAbsolute{Off: payload, Size: 4}, dhcpv6.DefaultServerPort<<16|dhcpv6.DefaultClientPort),
		[]bpf.Instruction{accept},
	)
}

// advertisedPrefixes returns the prefixes in a router advertisement (RFC 4861, 4.6.2), whatever their flags. It returns nil for any
// other frame.
func advertisedPrefixes(frame []byte) (prefixes []validPrefix) {
	const headerLen, unit, prefixOption, prefixOptionLen = 16, 8, 3, 32
	if _, _, ok := ether.ParseRouterAdvertisement(frame); !ok {
		return nil
	}
	message, _, _ := ether.IPPayload(frame, ether.ProtocolICMPv6)
	for options := message[headerLen:]; len(options) > 0; options = options[unit*int(options[1]):] {
		if len(options) < unit || options[1] == 0 || unit*int(options[1]) > len(options) {
			return nil // Hosts ignore the whole message.
		}
		if options[0] == prefixOption && unit*int(options[1]) == prefixOptionLen {
			prefix := netip.PrefixFrom(netip.AddrFrom16([16]byte(options[16:])), int(options[2]))
			prefixes = appendIfUsable(prefixes, prefix, time.Duration(binary.BigEndian.Uint32(options[4:]))*time.Second)
		}
	}
	return prefixes
}

// leasedPrefixes returns the addresses and delegated prefixes in a DHCPv6 reply. It returns nil for any other frame, and for a
// reply that a router may have forwarded from another network.
func leasedPrefixes(frame []byte) (prefixes []validPrefix) {
	const udpHeaderLen = 8
	datagram, from, ok := ether.IPPayload(frame, ether.ProtocolUDP)
	if !ok || !from.Is6() || len(datagram) < udpHeaderLen || !ether.Destination6(frame).IsLinkLocalUnicast() {
		return nil
	}
	reply, err := dhcpv6.MessageFromBytes(datagram[udpHeaderLen:])
	if err != nil || reply.MessageType != dhcpv6.MessageTypeReply {
		return nil
	}
	var addrs []*dhcpv6.OptIAAddress
	for _, ia := range reply.Options.IANA() {
		addrs = append(addrs, ia.Options.Addresses()...)
	}
	for _, ia := range reply.Options.IATA() {
		addrs = append(addrs, ia.Options.Addresses()...)
	}
	for _, leased := range addrs {
		addr, _ := netip.AddrFromSlice(leased.IPv6Addr)
		prefixes = appendIfUsable(prefixes, netip.PrefixFrom(addr, addr.BitLen()), leased.ValidLifetime)
	}
	for _, ia := range reply.Options.IAPD() {
		for _, delegated := range ia.Options.Prefixes() {
			if delegated.Prefix != nil {
				prefix, _ := netdev.PrefixFrom(*delegated.Prefix)
				prefixes = appendIfUsable(prefixes, prefix, delegated.ValidLifetime)
			}
		}
	}
	return prefixes
}

func appendIfUsable(prefixes []validPrefix, p netip.Prefix, lifetime time.Duration) []validPrefix {
	if p.Bits() < shortestPrefix || !p.Addr().IsGlobalUnicast() || p.Addr().Is4In6() {
		return prefixes
	}
	return append(prefixes, validPrefix{p.Masked(), lifetime})
}

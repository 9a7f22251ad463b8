// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
)

// The node accepts a reply as a lease if it has the right chaddr and transaction ID. A tenant knows both, so it must
// not be able to make a server or relay agent send such a reply with an address of its choice. OVN can't look into DHCP
// messages. So the kernel drops those that no client sends (RFC 2131, table 5), as a switch with DHCP snooping does:
//
//   - A reply, which a relay agent may pass on to the client.
//   - A message with a giaddr, which selects another subnet.
//   - A message with a yiaddr, which dnsmasq repeats in its answer to an INFORM. Some clients copy yiaddr from the OFFER
//     into their REQUEST, where servers overwrite it. That passes if the message type is the first option.
//   - A message with another chaddr than the port's. It would be answered on a port on which the node has not seen the request.
//   - The messages of DHCPv6 relay agents.
//
// The role DHCPServer lifts the rules against replies, and DHCPRelay those against requests for other clients.
//
// The rules in dhcpidentity.go and dhcpguest.go then check whose lease a message concerns.
//
// The offsets are fixed, so the rules in fragments.go drop messages in fragments or behind IPv4 options.

// sourceMACOffset is the offset of the source address in an Ethernet header.
const sourceMACOffset = 6

// Offsets from the start of an IPv4 header without options.
const (
	destinationPortOffset = 20 + 2
	opOffset              = 20 + 8
	yiaddrOffset          = opOffset + 16
	giaddrOffset          = opOffset + 24
	chaddrOffset          = opOffset + 28
	// fileOffset is the offset of the field "file", which every message has. Servers ignore a datagram that ends before
	// it.
	fileOffset = opOffset + 108
)

// dhcpv4Rules returns the rules that accept or drop each whole UDP datagram without IPv4 options. The rules before
// them must have accepted all other protocols.
func dhcpv4Rules(a state.Attachment) [][]expr.Any {
	var rules [][]expr.Any
	plain := slices.Concat(hasEtherType(unix.ETH_P_IP), isWholeWithoutOptions())
	accept := func(matches ...[]expr.Any) {
		rules = append(rules, rule(expr.VerdictAccept, plain, slices.Concat(matches...)))
	}
	isMessage := hasDHCPLength()
	drop := func(reason dropreason.Reason, matches ...[]expr.Any) {
		rules = append(rules, countedDrop(reason, plain, isMessage, slices.Concat(matches...)))
	}
	if a.AllowsDHCPServer() {
		accept()
		return rules
	}
	if !a.MayAnswerRelays() {
		// OVN drops what a server sends to clients, so this rule only counts it.
		toClient := matchIPv4Field(destinationPortOffset, expr.CmpOpEq, bigEndian(dhcpv4.ClientPort)...)
		rules = append(rules, slices.Concat(toClient, plain, countAs(dropreason.DHCPServer)))
	}
	accept(matchIPv4Field(destinationPortOffset, expr.CmpOpNeq, bigEndian(dhcpv4.ServerPort)...))

	noAddress := make([]byte, 4)
	isReply := matchIPv4Field(opOffset, expr.CmpOpNeq, byte(dhcpv4.OpcodeBootRequest))
	if a.MayAnswerRelays() {
		accept(isReply)
	} else {
		drop(dropreason.DHCPServer, isReply)
	}
	if !a.MaySpeakForOtherClients() {
		drop(dropreason.DHCPRelay, matchIPv4Field(giaddrOffset, expr.CmpOpNeq, noAddress...))
		// Port security drops a frame from another MAC address. The node's sampler has to see it first, to report that address.
		drop(dropreason.DHCPRelay, isFromMAC(a.HardwareAddr()), matchIPv4Field(chaddrOffset, expr.CmpOpNeq, a.HardwareAddr()...))
	}
	if !isLimitedToOwnLease(a) {
		accept(matchDHCPRequest())
	}
	drop(dropreason.InvalidDHCP, matchIPv4Field(yiaddrOffset, expr.CmpOpNeq, noAddress...))
	rules = append(rules, ownLeaseRules(a, slices.Concat(plain, isMessage))...)
	accept()
	return rules
}

// hasDHCPLength matches if a frame is long enough for a DHCP message. Like a server with a raw socket, it ignores the lengths in the headers.
func hasDHCPLength() []expr.Any {
	return []expr.Any{load(expr.PayloadBaseNetworkHeader, fileOffset, 1)}
}

// isWholeWithoutOptions matches an IPv4 packet that is no fragment and has no options.
func isWholeWithoutOptions() []expr.Any {
	return slices.Concat(matchIPv4Field(0, expr.CmpOpEq, 0x45), matchIPv4Fragment(expr.CmpOpEq, 0))
}

// matchBootRequest matches the DHCP messages that go from a client toward a server.
func matchBootRequest() []expr.Any {
	return matchIPv4Field(opOffset, expr.CmpOpEq, byte(dhcpv4.OpcodeBootRequest))
}

// matchDHCPRequest matches a DHCP message whose first option says that it is a REQUEST.
func matchDHCPRequest() []expr.Any {
	return matchFirstOptions(dhcpv4.OptionDHCPMessageType.Code(), 1, byte(dhcpv4.MessageTypeRequest))
}

// cookieOffset counts from the UDP header, because older kernels take no offset above 255.
const cookieOffset = 8 + 236

// matchFirstOptions matches a DHCP message whose options begin with these bytes.
func matchFirstOptions(beginning ...byte) []expr.Any {
	const magicCookie = 0x63825363
	start := append(binary.BigEndian.AppendUint32(nil, magicCookie), beginning...)
	return []expr.Any{load(expr.PayloadBaseTransportHeader, cookieOffset, uint32(len(start))), compare(expr.CmpOpEq, start...)}
}

// dhcpv6RelayRule returns the rule that drops RELAY-FORW or RELAY-REPL messages.
func dhcpv6RelayRule(kind dhcpv6.MessageType, reason dropreason.Reason) []expr.Any {
	return countedDrop(reason, isToDHCPv6Server(), []expr.Any{load(expr.PayloadBaseTransportHeader, 8, 1), compare(expr.CmpOpEq, byte(kind))})
}

func isToDHCPv6Server() []expr.Any {
	return append(hasEtherType(unix.ETH_P_IPV6),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, compare(expr.CmpOpEq, unix.IPPROTO_UDP),
		load(expr.PayloadBaseTransportHeader, 2, 2), compare(expr.CmpOpEq, bigEndian(dhcpv6.DefaultServerPort)...))
}

// matchIPv4Field returns nftables expressions that compare the bytes at an offset from the IPv4 header with value.
func matchIPv4Field(offset uint32, op expr.CmpOp, value ...byte) []expr.Any {
	return []expr.Any{load(expr.PayloadBaseNetworkHeader, offset, uint32(len(value))), compare(op, value...)}
}

// dhcpv6ServerRule returns the rule that counts the messages to DHCPv6 clients. OVN drops them by port security or, only on a
// network with IPv6, by an ACL. So the rule also drops them for a port without port security.
func dhcpv6ServerRule(a state.Attachment) []expr.Any {
	count := slices.Concat([]expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, compare(expr.CmpOpEq, unix.IPPROTO_UDP),
		load(expr.PayloadBaseTransportHeader, 2, 2), compare(expr.CmpOpEq, bigEndian(dhcpv6.DefaultClientPort)...),
	}, hasEtherType(unix.ETH_P_IPV6), countAs(dropreason.DHCPServer))
	if a.MayLackPortSecurity() {
		return rule(expr.VerdictDrop, count)
	}
	return count
}

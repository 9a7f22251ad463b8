// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Open vSwitch hides the ports and the ICMP type of every fragment from OVN, even those of the first one. So no ACL can
// tell a DHCP server's message in fragments from any other large datagram. Conntrack doesn't help: OVN keeps multicast
// out of it, and the userspace datapath hands it back the same fragments.
//
// The kernel therefore checks each fragment with offset 0, and drops it unless it shows a harmless transport header.
// Other fragments always pass. They begin at byte 8 or later, so they can't overwrite the ports or the type.
//
// Each rule costs an ADD about 0.1 ms of processor time at each end of the interface, so there should be few.
//
// There is no rule for VLAN tags, because OVN drops every tagged frame of a pod, also with VLAN 0.

// transportHeaderRules returns the rules that drop forged DHCP messages, and what OVN would drop if it could see the transport
// header. They accept other frames early, so they must be the last ones of a chain.
func transportHeaderRules(a state.Attachment) [][]expr.Any {
	// Open vSwitch and some hosts also accept IP in an IEEE 802.3 frame (RFC 1042), which nftables doesn't parse.
	snap := countedDrop(dropreason.HiddenHeader, []expr.Any{
		load(expr.PayloadBaseLLHeader, 12, 2), compare(expr.CmpOpLt, bigEndian(unix.ETH_P_802_3_MIN)...),
		load(expr.PayloadBaseLLHeader, 14, 6), compare(expr.CmpOpEq, 0xaa, 0xaa, 3, 0, 0, 0),
	})
	rules := [][]expr.Any{snap}
	switch {
	case !a.HasRole(podnet.RoleDHCPServer):
		rules = append(rules, ipv4UDPRules(a, dhcpv4.ServerPort, dhcpv4.ClientPort)...)
	case !a.AllowsDHCPServer(), a.OVNAnswersGuest(): // OVN keeps such a guest's messages to servers off the physical network
		rules = append(rules, ipv4UDPRules(a, dhcpv4.ServerPort, dhcpv4.ServerPort)...)
	}
	if a.MaySendIPv6() {
		rules = append(rules, ipv6FragmentRules(a)...)
	}
	return rules
}

// Parts of the IPv4 header's field with the flags and the fragment offset.
const (
	moreFragments  = 0x2000
	fragmentOffset = 0x1fff
)

// matchIPv4Fragment returns nftables expressions that compare the IPv4 header's moreFragments flag and fragment offset with
// value.
func matchIPv4Fragment(op expr.CmpOp, value uint16) []expr.Any {
	return []expr.Any{load(expr.PayloadBaseNetworkHeader, 6, 2), mask(bigEndian(moreFragments | fragmentOffset)...), compare(op, bigEndian(value)...)}
}

// ipv4UDPRules returns dhcpv4Rules, and rules that drop UDP to a range of ports in a first fragment or behind IPv4 options.
func ipv4UDPRules(a state.Attachment, first, last uint16) [][]expr.Any {
	ipv4 := hasEtherType(unix.ETH_P_IP)
	rules := [][]expr.Any{
		rule(expr.VerdictAccept, ipv4, matchIPv4Field(9, expr.CmpOpNeq, unix.IPPROTO_UDP)),
		rule(expr.VerdictAccept, ipv4, []expr.Any{load(expr.PayloadBaseNetworkHeader, 6, 2), mask(bigEndian(fragmentOffset)...), compare(expr.CmpOpNeq, 0, 0)}),
	}
	rules = append(rules, dhcpv4Rules(a)...)
	harmless := []expr.Any{
		// The kernel finds the UDP header by the protocol that the sender has labeled the frame with.
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1}, compare(expr.CmpOpEq, bigEndian(unix.ETH_P_IP)...),
		load(expr.PayloadBaseTransportHeader, 2, 2),
		&expr.Range{Op: expr.CmpOpNeq, Register: 1, FromData: bigEndian(first), ToData: bigEndian(last)},
	}
	return append(rules, rule(expr.VerdictAccept, ipv4, harmless), countedDrop(dropreason.HiddenHeader, ipv4))
}

// ipv6FragmentRules returns the rules that drop fragments of neighbor discovery (RFC 6980), first fragments without
// the transport header (RFC 7112), and packets whose extension headers the kernel can't follow. Unless the attachment may
// send them, they also drop first fragments to DHCP's ports, and the messages of DHCPv6 relay agents.
func ipv6FragmentRules(a state.Attachment) [][]expr.Any {
	var rules [][]expr.Any
	add := func(verdict expr.VerdictKind, match ...expr.Any) {
		if verdict == expr.VerdictDrop {
			match = append(match, countAs(dropreason.HiddenHeader)...)
		}
		rules = append(rules, rule(verdict, hasEtherType(unix.ETH_P_IPV6), match))
	}
	fragmentHeader := func(offset, length, flags uint32) expr.Any {
		return &expr.Exthdr{DestRegister: 1, Op: expr.ExthdrOpIpv6, Type: unix.IPPROTO_FRAGMENT, Offset: offset, Len: length, Flags: flags}
	}
	protocol := &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1} // a rule ends here if the kernel has found none

	add(expr.VerdictAccept, fragmentHeader(2, 2, 0), mask(0xff, 0xf8), compare(expr.CmpOpNeq, 0, 0)) // the offset
	if !a.MaySpeakForOtherClients() {
		rules = append(rules, dhcpv6RelayRule(dhcpv6.MessageTypeRelayForward, dropreason.DHCPRelay))
	}
	if !a.MayAnswerRelays() || a.MayLackPortSecurity() && !a.HasRole(podnet.RoleDHCPServer) {
		rules = append(rules, dhcpv6RelayRule(dhcpv6.MessageTypeRelayReply, dropreason.DHCPServer), dhcpv6ServerRule(a))
	}
	rules = append(rules, ownLease6Rules(a)...)
	add(expr.VerdictAccept, fragmentHeader(0, 1, unix.NFT_EXTHDR_F_PRESENT), compare(expr.CmpOpEq, 0), protocol)

	add(expr.VerdictDrop, protocol, compare(expr.CmpOpEq, unix.IPPROTO_ICMPV6),
		load(expr.PayloadBaseTransportHeader, 0, 1), compare(expr.CmpOpGte, routerSolicitation), compare(expr.CmpOpLte, redirect))
	for _, port := range portsClosedToIPv6Fragments(a) {
		add(expr.VerdictDrop, protocol, compare(expr.CmpOpEq, unix.IPPROTO_UDP), load(expr.PayloadBaseTransportHeader, 2, 2), compare(expr.CmpOpEq, bigEndian(port)...))
	}

	// Behind another extension header, the transport header may be in the next fragment, and what the kernel takes for
	// it may be the frame's padding. That can't be so with up to 256 bytes of destination options in 512 bytes or more.
	for _, transport := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_ICMPV6} {
		add(expr.VerdictAccept,
			load(expr.PayloadBaseNetworkHeader, 4, 2), compare(expr.CmpOpGte, bigEndian(512)...),
			load(expr.PayloadBaseNetworkHeader, 6, 1), compare(expr.CmpOpEq, unix.IPPROTO_FRAGMENT),
			load(expr.PayloadBaseNetworkHeader, 40, 1), compare(expr.CmpOpEq, unix.IPPROTO_DSTOPTS),
			load(expr.PayloadBaseNetworkHeader, 48, 1), compare(expr.CmpOpEq, transport),
			load(expr.PayloadBaseNetworkHeader, 49, 1), compare(expr.CmpOpLt, 256/8),
			protocol)
	}
	for _, extension := range []byte{unix.IPPROTO_HOPOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_FRAGMENT, unix.IPPROTO_DSTOPTS} {
		add(expr.VerdictDrop, fragmentHeader(0, 1, 0), compare(expr.CmpOpEq, extension))
	}
	add(expr.VerdictAccept, load(expr.PayloadBaseTransportHeader, 0, 4))
	add(expr.VerdictDrop)
	return rules
}

// portsClosedToIPv6Fragments returns the UDP ports to which an attachment must send whole datagrams, so that they can be checked.
func portsClosedToIPv6Fragments(a state.Attachment) []uint16 {
	switch {
	case a.AllowsDHCPServer():
		return nil
	case a.HasRole(podnet.RoleDHCPServer):
		return []uint16{dhcpv6.DefaultServerPort}
	}
	return []uint16{dhcpv4.ClientPort, dhcpv6.DefaultClientPort, dhcpv6.DefaultServerPort}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"slices"

	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// ordinaryTrafficRules returns the rules that accept TCP, and UDP that isn't DHCP, so that most frames skip
// restrictionRules. They must accept nothing that those would drop, count or change.
//
// Each rule begins with the protocol in the IP header. The kernel loads up to four aligned bytes of that header without a
// function call, so the rule costs other frames little.
func ordinaryTrafficRules(a state.Attachment) [][]expr.Any {
	rules := [][]expr.Any{
		rule(expr.VerdictAccept, isIPv4With(unix.IPPROTO_TCP)),
		rule(expr.VerdictAccept, isIPv4With(unix.IPPROTO_UDP), isWholeWithoutOptions(),
			isNotToPorts(destinationPortOffset, dhcpv4.ServerPort, dhcpv4.ClientPort)),
	}
	if !a.MaySendIPv6() {
		return rules
	}
	const ipv6DestinationPortOffset = 40 + 2
	return append(rules,
		rule(expr.VerdictAccept, isIPv6With(unix.IPPROTO_TCP)),
		rule(expr.VerdictAccept, isIPv6With(unix.IPPROTO_UDP),
			isNotToPorts(ipv6DestinationPortOffset, dhcpv6.DefaultServerPort, dhcpv6.DefaultClientPort)),
	)
}

// isIPv4With matches the IPv4 packets of a protocol.
func isIPv4With(protocol byte) []expr.Any {
	return slices.Concat(matchIPv4Field(9, expr.CmpOpEq, protocol), hasEtherType(unix.ETH_P_IP))
}

// isIPv6With matches the IPv6 packets of a protocol that have no extension header, and that the kernel has parsed as IPv6.
func isIPv6With(protocol byte) []expr.Any {
	return slices.Concat([]expr.Any{
		load(expr.PayloadBaseNetworkHeader, 6, 1), compare(expr.CmpOpEq, protocol),
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1}, compare(expr.CmpOpEq, bigEndian(unix.ETH_P_IPV6)...),
		load(expr.PayloadBaseTransportHeader, 0, 4), // a rule ends here if the kernel has found no such header
	}, hasEtherType(unix.ETH_P_IPV6))
}

// isNotToPorts matches if the port at an offset from the IP header is neither a server's nor a client's.
func isNotToPorts(offset uint32, server, client uint16) []expr.Any {
	return []expr.Any{
		load(expr.PayloadBaseNetworkHeader, offset, 2), compare(expr.CmpOpNeq, bigEndian(server)...), compare(expr.CmpOpNeq, bigEndian(client)...),
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"slices"

	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// A server offers a pod's address to every client with that pod's client identifier. To send such a reply by unicast,
// dnsmasq writes the client's MAC address into the ARP cache of its host, which then no longer reaches the pod. nftables
// can't find the identifier among the options. So the node asks for a broadcast reply in the client's place, which every
// site has to support anyway.

// Offsets from the start of a UDP header, and the bit of the flags' first byte that asks for a broadcast (RFC 2131, 2).
const (
	udpChecksumOffset         = 6
	flagsOffset, ciaddrOffset = 8 + 10, 8 + 12
	broadcastFlag             = 0x80
)

// broadcastReplyRules returns the rules that set the broadcast flag in the DHCP messages of an appliance's clients that
// have no address. They leave relayed messages alone, and have no verdict.
func broadcastReplyRules(a state.Attachment) [][]expr.Any {
	mayServe := a.AllowsDHCPServer()
	if a.Static.Privileges().IsEmpty() || mayServe || a.Segment().IsRouted() { // on layer2, the server answers OVN's relay
		return nil
	}
	// The write counts from the UDP header, since only then the kernel leaves an offloaded checksum alone. So the port
	// is compared there too: older kernels misplace that header at the egress hook, and must write nothing.
	lacksAddress := slices.Concat(hasEtherType(unix.ETH_P_IP), matchToDHCPServer(), []expr.Any{
		load(expr.PayloadBaseTransportHeader, 2, 2), compare(expr.CmpOpEq, bigEndian(dhcpv4.ServerPort)...),
		load(expr.PayloadBaseTransportHeader, ciaddrOffset, 4), compare(expr.CmpOpEq, 0, 0, 0, 0),
	}, matchIPv4Field(giaddrOffset, expr.CmpOpEq, 0, 0, 0, 0))
	setFlag := func(checksumToZero expr.CmpOp, update expr.PayloadCsumType) []expr.Any {
		return slices.Concat(lacksAddress, []expr.Any{
			load(expr.PayloadBaseTransportHeader, udpChecksumOffset, 2), compare(checksumToZero, 0, 0),
			&expr.Immediate{Register: 1, Data: []byte{broadcastFlag, 0}},
			&expr.Payload{
				OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: 2,
				CsumType: update, CsumOffset: udpChecksumOffset,
			},
		})
	}
	// A checksum of zero means that the datagram has none.
	return [][]expr.Any{setFlag(expr.CmpOpEq, expr.CsumTypeNone), setFlag(expr.CmpOpNeq, expr.CsumTypeInet)}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OVN lets router advertisements pass before any ACL as soon as it tracks connections on a switch. It also
// lets every port send duplicate address detection for any address, which keeps others from taking that
// address. So the kernel drops both where they leave the pod, as a switch with RA-Guard does (RFC 6105).

// Types of ICMPv6 messages (RFC 4861, 4; RFC 3810, 5.1). Only routers may send these, except for solicitations
// and neighbor advertisements.
const (
	listenerQuery         = 130
	routerSolicitation    = 133
	routerAdvertisement   = 134
	neighborSolicitation  = 135
	neighborAdvertisement = 136
	redirect              = 137
)

// ipv6Rules returns the rules that drop what a pod must not send by IPv6.
func ipv6Rules(a state.Attachment) (rules [][]expr.Any) {
	drop := func(match ...expr.Any) { rules = append(rules, append(match, &expr.Verdict{Kind: expr.VerdictDrop})) }
	icmp := func(kind byte, match ...expr.Any) { // behind any extension headers (RFC 7113)
		drop(append([]expr.Any{
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, compare(expr.CmpOpEq, unix.IPPROTO_ICMPV6),
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 1}, compare(expr.CmpOpEq, kind),
		}, match...)...)
	}
	ethIPv6 := binary.BigEndian.AppendUint16(nil, unix.ETH_P_IPV6)
	// A packet socket can label an IPv6 frame as another protocol. The rules below would not parse it.
	drop(
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: 12, Len: 2}, compare(expr.CmpOpEq, ethIPv6...),
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1}, compare(expr.CmpOpNeq, ethIPv6...),
	)
	if !a.HasRole(podnet.RoleIPv6Router) {
		icmp(listenerQuery)
		icmp(routerAdvertisement, countAs(dropreason.RouterAdvertisement)...) // ordinary bridges and routers send the other two
		icmp(redirect)
	}
	if a.IsAudited() {
		return rules
	}
	own := podnet.LinkLocal(a.HardwareAddr()).As16()
	asks := []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 8, Len: 16}, compare(expr.CmpOpEq, make([]byte, 16)...), // from ::
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 16, Len: 8}, compare(expr.CmpOpNeq, own[8:]...), // target isn't the pod's own
	}
	if a.IsVM() { // a guest may have any address that isn't made from another MAC address
		asks = append(asks, &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 19, Len: 2}, compare(expr.CmpOpEq, own[11:13]...))
	}
	icmp(neighborSolicitation, asks...)
	if !a.HasRole(podnet.RoleIPv6Router) { // A router knows its own prefixes, and the node doesn't hear them at its port.
		drop(isOffLinkNeighborDiscovery(a)...)
	}
	return rules
}

// maxOnLinkPrefixes is how many prefixes fit into one rule, which can have 128 expressions.
const maxOnLinkPrefixes = 112

// isOffLinkNeighborDiscovery matches neighbor discovery that a router would forward. OVN passes it before any ACL, so it
// could carry data to any host despite a policy.
func isOffLinkNeighborDiscovery(a state.Attachment) []expr.Any {
	onLink := []netip.Prefix{netip.MustParsePrefix("::/128"), netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("ff02::/16")}
	var own []netip.Addr
	if a.IPv6 != nil {
		for _, p := range a.IPv6.Addrs {
			own = append(own, p.Addr())
		}
	}
	// With this order, the rule stays the same when the workload gets an address in a known prefix.
	for _, p := range slices.Concat(a.AdvertisedPrefixes, a.GrantedIPv6Subnets(), state.IPv6SubnetsOf(own...)) {
		if len(onLink) < maxOnLinkPrefixes && !slices.Contains(onLink, p) {
			onLink = append(onLink, p)
		}
	}
	match := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, compare(expr.CmpOpEq, unix.IPPROTO_ICMPV6),
		load(expr.PayloadBaseTransportHeader, 0, 1), compare(expr.CmpOpGte, routerSolicitation), compare(expr.CmpOpLte, redirect),
		load(expr.PayloadBaseNetworkHeader, 24, 16), // the destination
	}
	for _, p := range onLink {
		match = append(match, compareWithPrefix(expr.CmpOpNeq, p))
	}
	return match
}

// isICMPv6 matches the ICMPv6 messages of a type, behind any extension headers.
func isICMPv6(kind byte) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, compare(expr.CmpOpEq, unix.IPPROTO_ICMPV6),
		load(expr.PayloadBaseTransportHeader, 0, 1), compare(expr.CmpOpEq, kind),
	}
}

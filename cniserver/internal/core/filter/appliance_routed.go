// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// addressField is the place of an IP address in a frame.
type addressField struct {
	base   expr.PayloadBase
	offset uint32
}

var (
	arpSender      = addressField{expr.PayloadBaseNetworkHeader, arpSenderOffset}
	ipv4Source     = addressField{expr.PayloadBaseNetworkHeader, 12}
	ipv6Source     = addressField{expr.PayloadBaseNetworkHeader, 8}
	neighborTarget = addressField{expr.PayloadBaseTransportHeader, 8}
)

// routedRules returns the rules that keep a router from claiming by neighbor discovery the IPv6 addresses that it
// forwards. Port security allows that, and OVN lets neighbor discovery pass before any ACL.
func routedRules(a state.Attachment) (rules [][]expr.Any) {
	if a.IPv6 == nil || a.IsAudited() {
		return nil
	}
	grant := a.Static.Privileges()
	notRouted := append([]netip.Prefix{netip.MustParsePrefix("::/128"), netip.MustParsePrefix("fe80::/10")}, grant.OnLink...)
	for _, routed := range grant.RoutedPrefixes {
		if routed.Addr().Is6() {
			rules = append(rules,
				rule(expr.VerdictDrop, hasEtherType(unix.ETH_P_IPV6), isICMPv6(neighborAdvertisement), neighborTarget.isIn(routed, notRouted...)),
				rule(expr.VerdictDrop, hasEtherType(unix.ETH_P_IPV6), isICMPv6(neighborSolicitation), ipv6Source.isIn(routed, notRouted...)),
			)
		}
	}
	return rules
}

// forwardedIPv4Rules returns the rules that let a router's forwarded packets pass its source filter. lease is the guest's
// address, or the zero Prefix.
func forwardedIPv4Rules(a state.Attachment, lease netip.Prefix) (rules [][]expr.Any) {
	grant := a.Static.Privileges()
	onLink := append(slices.Clone(grant.OnLink), lease.Masked())
	for _, routed := range grant.RoutedPrefixes {
		if routed.Addr().Is4() {
			rules = append(rules, rule(expr.VerdictAccept, hasEtherType(unix.ETH_P_IP), ipv4Source.isIn(routed, onLink...)))
		}
	}
	return rules
}

// is returns nftables expressions that match if the field has an address.
func (f addressField) is(addr netip.Addr) []expr.Any {
	return []expr.Any{load(f.base, f.offset, uint32(addr.BitLen()/8)), compare(expr.CmpOpEq, addr.AsSlice()...)}
}

// isIn returns nftables expressions that match if the field has an address of p that is in none of the exceptions. They
// compare ranges, because a rule has no room for a mask for each of 32 subnets.
func (f addressField) isIn(p netip.Prefix, exceptions ...netip.Prefix) []expr.Any {
	match := []expr.Any{load(f.base, f.offset, uint32(p.Addr().BitLen()/8)), compareWithPrefix(expr.CmpOpEq, p)}
	for _, exception := range exceptions {
		if exception.Overlaps(p) {
			match = append(match, compareWithPrefix(expr.CmpOpNeq, exception))
		}
	}
	return match
}

// compareWithPrefix returns an nftables expression that tests whether the previously loaded address is in a prefix.
func compareWithPrefix(op expr.CmpOp, p netip.Prefix) expr.Any {
	last := p.Addr().AsSlice()
	for i, bits := range net.CIDRMask(p.Bits(), p.Addr().BitLen()) {
		last[i] |= ^bits
	}
	return &expr.Range{Op: op, Register: 1, FromData: p.Addr().AsSlice(), ToData: last}
}

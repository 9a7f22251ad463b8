// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// When the node no longer has the lease of a guest that OVN answers, the DHCP server may give the address to another
// client. OVN stops the guest only if a controller runs and learns of it. So the node's kernel drops what the guest
// sends from that address, at the same places as the other rules.
//
// These rules also hide frames from the node, which on a network that is open to adoption has to hear every address
// that the guest uses. There they name only the addresses whose leases have ended, and port security drops the others.
// A lease that ended before the network was opened needs no rule: a controller has run since, to write the ranges.

// sourceFilterSuffix is the suffix of the names of the chains whose rules follow a guest's IPv4 addresses.
const sourceFilterSuffix = "-ipv4"

// dhcpServerPort is the port to which DHCP clients send.
const dhcpServerPort = 67

// arpSenderOffset is where an ARP packet has the sender's IPv4 address.
const arpSenderOffset = 14

// keepsSourceFilter reports whether a guest's source filter has to stay as it is, because the node doesn't know its lease.
func keepsSourceFilter(p state.Port) bool {
	return p.IsLiveVM() && p.IsLeaseUnknown() && !p.IsAudited()
}

// guestSourceRules keep a guest that OVN answers from using any IPv4 address but that of the node's current lease, its
// virtual IPs, its adopted addresses, its routed prefixes, and the addresses of its stations and siblings.
func guestSourceRules(p state.Port) [][]expr.Any {
	if !p.IsLiveVM() || !p.NeedsLeaseKeeper() || p.IsAudited() {
		return nil
	}
	a := p.Attachment
	for _, sibling := range p.Siblings { // port security may still allow these on this NIC too
		a.EndedLeases = slices.Concat(a.EndedLeases, sibling.EndedLeases)
	}
	return sourceFilterRules(a, p.Lease.Addr, p.SharedAddresses(p.MAC).IPv4().Addrs()...)
}

// sourceFilterRules returns the rules of guestSourceRules. lease is the zero Prefix if the node has lost it. shared are
// the addresses of the guest's stations and siblings.
func sourceFilterRules(a state.Attachment, lease netip.Prefix, shared ...netip.Addr) [][]expr.Any {
	var further []netip.Addr
	for _, adopted := range a.Adoption.Addrs() {
		further = append(further, adopted.Addr())
	}
	isAllowed := func(addr netip.Addr) bool {
		return addr == lease.Addr() || slices.Contains(further, addr) || a.IsVirtualIP(addr)
	}
	ended := slices.DeleteFunc(slices.Clone(a.EndedLeases), isAllowed)
	named := slices.Concat(dhcpClientRules(), rulesForSources(expr.VerdictAccept, shared), rulesForSources(expr.VerdictDrop, ended, countAs(dropreason.EndedLease)...))
	if lease.IsValid() { // most frames need no further rule
		fromLease := rule(expr.VerdictAccept, ipv4Source.is(lease.Addr()), hasEtherType(unix.ETH_P_IP))
		named = slices.Insert(named, 0, fromLease, rule(expr.VerdictAccept, hasEtherType(unix.ETH_P_IPV6)))
	}
	if a.IsOpenToAdoption() && len(a.EndedLeases) < state.MaxEndedLeases {
		return named
	}
	return slices.Concat(
		named,
		stationSourceRules(a),
		virtualIPRules(a),
		adoptableARPRules(a),
		forwardedIPv4Rules(a, lease),
		sampleRules(a, lease.Addr(), further),
		sourceRules(lease.Addr(), further...),
	)
}

// rulesForSources returns the rules that accept or drop ARP and IPv4 from some addresses.
func rulesForSources(verdict expr.VerdictKind, addrs []netip.Addr, counter ...expr.Any) (rules [][]expr.Any) {
	for _, span := range addrspan.Of(addrs) {
		match := append([]expr.Any{compareWithSpan(span)}, counter...)
		rules = append(rules, compareSourceRules(verdict, match...)...)
	}
	return rules
}

// virtualIPRules returns the rules that accept ARP and IPv4 from an attachment's virtual IPs.
func virtualIPRules(a state.Attachment) [][]expr.Any {
	ipv4 := slices.DeleteFunc(slices.Clone(a.Static.VirtualIPs()), netip.Addr.Is6)
	return rulesForSources(expr.VerdictAccept, ipv4)
}

// adoptableARPRules let ARP from the ranges that are open to a guest reach the node, which otherwise wouldn't learn of a
// new address. Port security drops it afterwards.
func adoptableARPRules(a state.Attachment) (rules [][]expr.Any) {
	for _, r := range a.OpenIPv4Ranges() {
		rules = append(rules, rule(expr.VerdictAccept, hasEtherType(unix.ETH_P_ARP), []expr.Any{
			load(expr.PayloadBaseNetworkHeader, arpSenderOffset, 4),
			compare(expr.CmpOpGte, r.First.AsSlice()...), compare(expr.CmpOpLte, r.Last.AsSlice()...),
		}))
	}
	return rules
}

// dhcpClientRules let DHCP pass from any address, so that a guest which renews the old address gets a NAK.
func dhcpClientRules() [][]expr.Any { return [][]expr.Any{acceptUDPTo(dhcpServerPort)} }

// acceptUDPTo returns the rule that accepts IPv4 datagrams for a port.
func acceptUDPTo(port uint16) []expr.Any {
	// Older kernels mistake the data of a later fragment for its UDP header.
	return rule(expr.VerdictAccept, hasEtherType(unix.ETH_P_IP), matchIPv4Fragment(expr.CmpOpEq, 0), []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, compare(expr.CmpOpEq, unix.IPPROTO_UDP),
		load(expr.PayloadBaseTransportHeader, 2, 2), compare(expr.CmpOpEq, bigEndian(port)...),
	})
}

// sourceRules returns the rules that drop ARP and IPv4 from all addresses but 0.0.0.0, own and further.
func sourceRules(own netip.Addr, further ...netip.Addr) [][]expr.Any {
	return compareSourceRules(expr.VerdictDrop, isForeignSource(own, further)...)
}

// sampleRules returns the rules that show the node's sampler a few of the frames that sourceRules would hide from it. They are
// addressed to the guest itself, so OVN delivers them to no host.
func sampleRules(a state.Attachment, own netip.Addr, further []netip.Addr) [][]expr.Any {
	if !own.IsValid() {
		return nil // port security may still allow the lost address
	}
	few := []expr.Any{&expr.Limit{Type: expr.LimitTypePkts, Rate: 5, Unit: expr.LimitTimeSecond}}
	toSelf := overwrite(expr.PayloadBaseLLHeader, 0, a.HardwareAddr())
	return compareSourceRules(expr.VerdictAccept, slices.Concat(isForeignSource(own, further), few, toSelf)...)
}

// isForeignSource returns the comparisons that hold for all addresses but 0.0.0.0, own and further.
func isForeignSource(own netip.Addr, further []netip.Addr) (foreign []expr.Any) {
	for _, allowed := range append([]netip.Addr{netip.IPv4Unspecified(), own}, further...) {
		if allowed.Is4() {
			foreign = append(foreign, compare(expr.CmpOpNeq, allowed.AsSlice()...))
		}
	}
	return foreign
}

// compareSourceRules returns the rules that accept or drop ARP and IPv4 if all comparisons hold for the source address.
func compareSourceRules(verdict expr.VerdictKind, comparisons ...expr.Any) [][]expr.Any {
	return [][]expr.Any{
		rule(verdict, hasEtherType(unix.ETH_P_ARP), []expr.Any{load(arpSender.base, arpSender.offset, 4)}, comparisons),
		rule(verdict, hasEtherType(unix.ETH_P_IP), []expr.Any{load(ipv4Source.base, ipv4Source.offset, 4)}, comparisons),
	}
}

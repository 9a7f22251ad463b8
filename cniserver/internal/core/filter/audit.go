// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
)

// In audit mode, these rules keep a port from using the address of a node. ACLs can't do that, because OVN lets neighbor
// discovery pass before any of them, and one such frame would make the switches send the node's traffic elsewhere.

// auditGuardSuffix is the suffix of the names of the chains with these rules.
const auditGuardSuffix = "-audit"

// legacyTagTypes are the EtherTypes that some switches read as a VLAN tag, although Open vSwitch doesn't.
var legacyTagTypes = []uint16{unix.ETH_P_QINQ1, unix.ETH_P_QINQ2, unix.ETH_P_QINQ3}

// keepsAuditGuard reports whether the rules have to stay as they are, because a new daemon has yet to read the nodes.
func keepsAuditGuard(p state.Port) bool { return p.Nodes == nil }

// auditGuard returns the rules that a port without port security needs, and their sets.
func auditGuard(p state.Port) (rules [][]expr.Any, sets []set) {
	macs := set{Set: nftables.Set{Name: "node-macs", KeyType: nftables.TypeEtherAddr}, macs: p.Nodes.MACs}
	sets = append(sets, macs)
	drop := func(matches ...[]expr.Any) { rules = append(rules, countedDrop(dropreason.NodeAddress, matches...)) }
	drop(addressField{expr.PayloadBaseLLHeader, sourceMACOffset}.isInSet(macs))
	drop(hasEtherType(unix.ETH_P_ARP), addressField{expr.PayloadBaseNetworkHeader, arpSenderMACOffset}.isInSet(macs))

	vlan := fmt.Sprintf("%s-%d", p.PhysicalNetwork, p.VLAN)
	ipv4, ipv6 := addressSets("nodes-on-"+vlan, p.Nodes.OnVLAN)
	sets = append(sets, ipv4, ipv6)
	drop(hasEtherType(unix.ETH_P_IP), ipv4Source.isInSet(ipv4))
	drop(hasEtherType(unix.ETH_P_IPV6), ipv6Source.isInSet(ipv6))
	drop(hasEtherType(unix.ETH_P_ARP), arpSender.isInSet(ipv4))
	drop(isICMPv6(neighborAdvertisement), neighborTarget.isInSet(ipv6))

	// A router may forward the packets of these nodes, and an unrelated subnet may have the same addresses.
	own := p.Sources().Addrs()
	ipv4, ipv6 = addressSets("nodes-near-"+vlan, p.Nodes.MaybeOnVLAN)
	sets = append(sets, ipv4, ipv6)
	own = slices.DeleteFunc(own, func(a netip.Addr) bool { return !slices.Contains(p.Nodes.MaybeOnVLAN, a) })
	drop(hasEtherType(unix.ETH_P_ARP), arpSender.isInSet(ipv4, own...))
	drop(isICMPv6(neighborAdvertisement), neighborTarget.isInSet(ipv6, own...))
	drop(isICMPv6(neighborSolicitation), ipv6Source.isInSet(ipv6, own...))

	for _, etherType := range legacyTagTypes {
		rules = append(rules, countedDrop(dropreason.HiddenHeader, hasEtherType(etherType)))
	}
	return rules, sets
}

// addressSets returns a set for each family of some addresses.
func addressSets(name string, addrs []netip.Addr) (ipv4, ipv6 set) {
	ipv4 = set{Set: nftables.Set{Name: name + "-ipv4", KeyType: nftables.TypeIPAddr}, addrs: addrs}
	ipv6 = set{Set: nftables.Set{Name: name + "-ipv6", KeyType: nftables.TypeIP6Addr}, addrs: addrs}
	return ipv4, ipv6
}

// isInSet returns nftables expressions that match if the field has an element of a set that is none of the exceptions.
func (f addressField) isInSet(s set, exceptions ...netip.Addr) []expr.Any {
	match := []expr.Any{load(f.base, f.offset, s.KeyType.Bytes), &expr.Lookup{SourceRegister: 1, SetName: s.Name}}
	for _, a := range exceptions {
		if s.hasFamilyOf(a) {
			match = append(match, compare(expr.CmpOpNeq, a.AsSlice()...))
		}
	}
	return match
}

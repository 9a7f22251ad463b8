// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// In audit mode, an address need not be on the NIC that owns it. So packets are steered by their source only while OVN tracks the
// port's connections, and a bond's never are.
//
// A DHCP message still passes the port that its chaddr names. Only there does the node follow the lease, and does OVN answer or
// relay it. The workload doesn't notice, because all its NICs get the reply.

// replyCopySuffix is the suffix of the name of the chain that copies DHCP replies.
const replyCopySuffix = "/replies"

// bondRules returns the rules that send a sibling's DHCP through it, and exempt a bond from all other steering. A bond fails over
// by sending from the sibling's MAC address, or by announcing the sibling's addresses.
func bondRules(sibling state.Port, toSibling *expr.Verdict) [][]expr.Any {
	rules := append(stationDHCPRules(sibling, toSibling),
		append(sendAsClient(sibling.HardwareAddr()), toSibling),
		rule(expr.VerdictAccept, isFromMAC(sibling.HardwareAddr())),
	)
	for _, span := range addrspan.Of(sibling.Addrs.Own().IPv4().Addrs()) {
		rules = append(rules, rule(expr.VerdictAccept, isARP(arpRequest), arpSender.isInSpan(span), arpTarget.isInSpan(span), countAs(drops.SiblingAddress)))
	}
	return rules
}

// stationDHCPRules returns the rules for the renewals of a port's stations that the workload routes through another device.
func stationDHCPRules(p state.Port, verdict ...expr.Any) (rules [][]expr.Any) {
	for _, span := range spansByOwner(p.Addrs.SharedWith(p.Addrs.OfMAC(p.MAC)).IPv4()) {
		isFromOther := []expr.Any{load(expr.PayloadBaseLLHeader, sourceMACOffset, 6), compare(expr.CmpOpNeq, span.owner...)}
		rules = append(rules, slices.Concat(ipv4Source.isInSpan(span.Span), isFromOther, sendAsClient(span.owner), verdict))
	}
	return rules
}

// keepOwnDHCP returns the rules that exempt the DHCP messages from a port's addresses from bondRules. The sibling that their chaddr
// names might steer them back here by their source.
func keepOwnDHCP(p state.Port) (rules [][]expr.Any) {
	for _, span := range addrspan.Of(p.Addrs.SharedWith(nil).IPv4().Addrs()) {
		rules = append(rules, rule(expr.VerdictAccept, matchToDHCPServer(), hasEtherType(unix.ETH_P_IP), ipv4Source.isInSpan(span)))
	}
	return rules
}

// sendAsClient returns nftables expressions that match the DHCP messages of a client, and give them its MAC address.
func sendAsClient(mac net.HardwareAddr) []expr.Any {
	return slices.Concat(
		matchToDHCPServer(), hasEtherType(unix.ETH_P_IP),
		matchIPv4Field(giaddrOffset, expr.CmpOpEq, 0, 0, 0, 0), matchIPv4Field(chaddrOffset, expr.CmpOpEq, mac...),
		overwrite(expr.PayloadBaseLLHeader, sourceMACOffset, mac),
	)
}

// replyCopies returns the chain at the node's end that gives a port's siblings the DHCP replies for its MAC address.
func replyCopies(p state.Port, l links) part {
	c := chain{name: p.HostIfName + replyCopySuffix, device: p.HostIfName, hook: *nftables.ChainHookEgress}
	for _, sibling := range p.Siblings {
		ifindex, ok := l.nodeEnds[sibling.IfName]
		if !ok || !p.IsAudited() || l.corruptsForwards {
			continue
		}
		c.rules = append(c.rules, slices.Concat(
			isIPv4With(unix.IPPROTO_UDP), matchIPv4Field(destinationPortOffset, expr.CmpOpEq, bigEndian(dhcpv4.ClientPort)...),
			isWholeWithoutOptions(), isToMAC(p.HardwareAddr()),
			[]expr.Any{&expr.Immediate{Register: 1, Data: binaryutil.NativeEndian.PutUint32(uint32(ifindex))}, &expr.Dup{RegDev: 1, IsRegDevSet: true}},
		))
	}
	return part{name: "copies of DHCP replies", chains: []chain{c}, need: optional}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// Port security lets a workload send from its addresses through any of its NICs on one NAD. That is not enough on a network
// with a policy: OVN tracks connections for each port, and drops a reply that leaves through another port than the request
// came in. So the pod's end of a NIC steers each unicast packet to the MAC address and the NIC that own its source address.
// That also gives a DHCP client's renewal the sender that its chaddr names.
//
// Steering allows nothing, because the owner's filters and port security then apply to the packet. Audit mode has less
// of it (steering_audit.go).

// These are the suffixes of the chains that steer an interface's packets, and that send packets out of it. No interface's
// name has a slash.
const (
	steeringSuffix   = "/steer"
	forwardingSuffix = "/out"
)

// arpOperationOffset is where an ARP packet says whether it is an arpRequest or an arpReply.
const (
	arpOperationOffset = 6
	arpRequest         = 1
	arpReply           = 2
)

// steering returns the chains that steer a port's packets, and that divert those for a guest. They need Linux 5.19.
func steering(p state.Port, l links) part {
	// Packets are steered first, so that the filters see them as OVN will.
	out := chain{hook: *nftables.ChainHookEgress, priority: *nftables.ChainPriorityMangle}
	in := chain{hook: *nftables.ChainHookIngress}
	var toSiblings, toGuest []forward
	if p.State == state.Live && p.SharesAddresses() && !l.corruptsForwards {
		out.rules, toSiblings = steeringRules(p, l)
		in.rules, toGuest = detourOf(p, l)
	}
	return part{
		name:     "steering",
		chains:   slices.Concat(atPodEnd(p.Attachment, l, steeringSuffix, out), atPodEnd(p.Attachment, l, detourSuffix, in)),
		forwards: slices.Concat(toSiblings, toGuest),
		need:     optional,
	}
}

// steeringRules returns the rules for the addresses of a port's stations and siblings, and the chains that lead to the siblings.
func steeringRules(p state.Port, l links) (rules [][]expr.Any, forwards []forward) {
	for _, sibling := range p.Siblings {
		ifindex, ok := l.siblings[sibling.IfName]
		if !ok {
			continue // the pod has deleted the interface, or the guest has the device
		}
		toSibling := &expr.Verdict{Kind: expr.VerdictGoto, Chain: sibling.IfName + forwardingSuffix}
		forwards = append(forwards, forward{toSibling.Chain, ifindex})
		if p.IsAudited() {
			rules = append(bondRules(sibling, toSibling), rules...)
		}
		if !p.Untracked || !sibling.Untracked {
			rules = append(rules, siblingSteering(p, sibling, toSibling)...)
		}
		if sibling.HasDetourThrough(p.Attachment) {
			rules = append(rules, answerAsOwner(sibling.Attachment, detouredAddresses(sibling))...)
		}
	}
	if p.IsVM() {
		rules = append(rules, keepAnswersOnNode(p.Attachment))
	}
	return append(ownSteering(p), rules...), forwards
}

// ownSteering returns the rules for what a port sends from its own addresses and those of its stations.
func ownSteering(p state.Port) (rules [][]expr.Any) {
	if p.IsAudited() {
		return append(stationDHCPRules(p), keepOwnDHCP(p)...)
	}
	for _, span := range spansByOwner(p.Addrs.SharedWith(p.Addrs.OfMAC(p.MAC))) {
		rules = append(rules, slices.Concat(isFromMAC(p.HardwareAddr()), sendAsOwner(span)))
	}
	return rules
}

// siblingSteering returns the rules for what a port sends from the addresses of a sibling.
func siblingSteering(p, sibling state.Port, toSibling *expr.Verdict) (rules [][]expr.Any) {
	for _, span := range spansByOwner(sibling.Addrs.SharedWith(p.Addrs)) {
		rules = append(rules, append(sendAsOwner(span), toSibling))
		if span.First.Is4() {
			rules = append(rules, askFromOwnAddress(span.Span, p.Addrs.OfMAC(p.MAC)))
		}
	}
	return rules
}

// sendAsOwner returns nftables expressions that match a NIC's unicast packets from a span, and give them the MAC address
// of that span's owner.
func sendAsOwner(span ownedSpan) []expr.Any {
	etherType, source := uint16(unix.ETH_P_IP), ipv4Source
	if span.First.Is6() {
		etherType, source = unix.ETH_P_IPV6, ipv6Source
	}
	return slices.Concat(
		source.isInSpan(span.Span), hasEtherType(etherType), isUnicastFrame(),
		overwrite(expr.PayloadBaseLLHeader, sourceMACOffset, span.owner),
	)
}

// askFromOwnAddress returns the rule that replaces a sibling's address in a NIC's ARP requests, as arp_announce=2 would.
// The neighbor would otherwise learn this NIC's MAC address for it. A NIC without a confirmed address asks by a probe.
// Linux needs no such rule for neighbor discovery.
func askFromOwnAddress(ofSibling addrspan.Span, own portaddr.List) []expr.Any {
	sender := netip.IPv4Unspecified()
	if confirmed := own.Own().IPv4().Where(func(a portaddr.Address) bool { return a.Phase == portaddr.Confirmed }); len(confirmed) > 0 {
		sender = confirmed[0].Addr()
	}
	return slices.Concat(
		isARP(arpRequest), arpSender.isInSpan(ofSibling),
		overwrite(arpSender.base, arpSender.offset, sender.AsSlice()),
	)
}

// isARP returns nftables expressions that match ARP requests or replies.
func isARP(operation uint16) []expr.Any {
	return append(hasEtherType(unix.ETH_P_ARP), load(expr.PayloadBaseNetworkHeader, arpOperationOffset, 2), compare(expr.CmpOpEq, bigEndian(operation)...))
}

// isUnicastFrame returns nftables expressions that match a frame for a single MAC address.
func isUnicastFrame() []expr.Any {
	return []expr.Any{
		load(expr.PayloadBaseLLHeader, 0, 1), // the lowest bit of the first byte marks a multicast address
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{1}, Xor: []byte{0}},
		compare(expr.CmpOpEq, 0),
	}
}

// overwrite returns nftables expressions that replace bytes of a header that has no checksum.
func overwrite(base expr.PayloadBase, offset uint32, data []byte) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: data},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: base, Offset: offset, Len: uint32(len(data))},
	}
}

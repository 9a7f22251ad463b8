// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// A guest with rp_filter=1 accepts IPv4 only on the NIC with the best route. Its other NICs get a detour, which is steering
// in the opposite direction: the pod hands their packets to that NIC, and sends its answers to ARP as theirs. OVN and the
// neighbors still see each address at its owner, so a packet has passed the policies before it takes a detour.

// These are the suffixes of the chains that divert the packets for an interface, and that hand packets to the guest behind it.
const (
	detourSuffix   = "/detour"
	deliverySuffix = "/in"
)

// arpSenderMACOffset is where an ARP packet has the sender's MAC address.
const arpSenderMACOffset = 8

var (
	arpTarget       = addressField{expr.PayloadBaseNetworkHeader, 24}
	ipv4Destination = addressField{expr.PayloadBaseNetworkHeader, 16}
)

// detourOf returns the rules that divert the packets for a guest's NIC, and the chain that leads to the guest. There are none
// if the NIC has no detour, or if the guest has left.
func detourOf(p state.Port, l links) ([][]expr.Any, []forward) {
	for _, sibling := range p.Siblings {
		if tap, ok := l.guests[sibling.IfName]; ok && p.HasDetourThrough(sibling.Attachment) {
			return detourRules(p.Attachment, sibling.Attachment, detouredAddresses(p)), []forward{{sibling.IfName + deliverySuffix, tap}}
		}
	}
	return nil, nil
}

// detouredAddresses returns the addresses to which a NIC's detour applies.
func detouredAddresses(p state.Port) portaddr.List {
	return p.Addrs.OfMAC(p.MAC).IPv4().Where(func(addr portaddr.Address) bool {
		return addr.IsUsed() && p.Watched.Detour.Subnet.Contains(addr.Addr())
	})
}

// detourRules returns the rules that hand unicast packets and ARP requests for an owner's addresses to its sibling. A DHCP
// client listens only on its own NIC, so its packets stay there.
func detourRules(owner, sibling state.Attachment, addrs portaddr.List) [][]expr.Any {
	isForOwner := isToMAC(owner.HardwareAddr())
	deliver := append(
		overwrite(expr.PayloadBaseLLHeader, 0, sibling.HardwareAddr()),
		&expr.Verdict{Kind: expr.VerdictGoto, Chain: sibling.IfName + deliverySuffix},
	)
	isDiverted := hasEtherType(unix.ETH_P_IP)
	if detour := owner.Watched.Detour; detour.OnLinkOnly {
		isDiverted = append(isDiverted, ipv4Source.isIn(detour.Subnet)...)
	}
	rules := [][]expr.Any{acceptUDPTo(dhcpv4.ClientPort)}
	for _, span := range addrspan.Of(addrs.Addrs()) {
		rules = append(rules,
			slices.Concat(isForOwner, isDiverted, ipv4Destination.isInSpan(span), deliver),
			slices.Concat(isForOwner, isRequestOfNeighbor(), arpTarget.isInSpan(span), deliver),
		)
	}
	return rules
}

// answerAsOwner returns the rules that send a NIC's answers to ARP for an owner's addresses out of the owner's interface.
func answerAsOwner(owner state.Attachment, addrs portaddr.List) (rules [][]expr.Any) {
	for _, span := range addrspan.Of(addrs.Addrs()) {
		rules = append(rules, slices.Concat(
			isAnswerToNeighbor(), arpSender.isInSpan(span),
			overwrite(expr.PayloadBaseLLHeader, sourceMACOffset, owner.HardwareAddr()),
			overwrite(expr.PayloadBaseNetworkHeader, arpSenderMACOffset, owner.HardwareAddr()),
			[]expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: owner.IfName + forwardingSuffix}},
		))
	}
	return rules
}

// keepAnswersOnNode returns the rule for a guest's answers when the node checks for a detour. It addresses them to the NIC
// itself, so that the node hears them, and OVN doesn't flood them to the physical network.
func keepAnswersOnNode(a state.Attachment) []expr.Any {
	return slices.Concat(
		isAnswerToNeighbor(), isToMAC(podif.HostMAC(a.ContainerID, a.IfName)),
		overwrite(expr.PayloadBaseLLHeader, 0, a.HardwareAddr()),
	)
}

// isRequestOfNeighbor returns nftables expressions that match an ARP request, unless it is a probe. A probe passes every reverse path
// filter, and its answer shows on which NIC the guest has the address.
func isRequestOfNeighbor() []expr.Any {
	return append(isARP(arpRequest), load(arpSender.base, arpSender.offset, net.IPv4len), compare(expr.CmpOpNeq, 0, 0, 0, 0))
}

// isAnswerToNeighbor returns nftables expressions that match an ARP reply, unless it answers a probe. Linux answers those on
// all NICs, whatever its rp_filter.
func isAnswerToNeighbor() []expr.Any {
	return append(isARP(arpReply), load(arpTarget.base, arpTarget.offset, net.IPv4len), compare(expr.CmpOpNeq, 0, 0, 0, 0))
}

func isToMAC(mac net.HardwareAddr) []expr.Any {
	return []expr.Any{load(expr.PayloadBaseLLHeader, 0, 6), compare(expr.CmpOpEq, mac...)}
}

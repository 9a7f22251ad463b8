// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// Port security lets a workload send from its addresses through any of its NICs on one NAD. That is not enough on a network
// with a policy: OVN tracks connections for each port, and drops a reply that leaves through another port than the request
// came in. So the pod's end of a NIC steers each unicast packet to the MAC address and the NIC that own its source address.
// That also gives a DHCP client's renewal the sender that its chaddr names.
//
// Steering allows nothing, because the owner's filters and port security then apply to the packet. Audit mode has less
// of it, as described further down.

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
		rules = append(rules, rule(expr.VerdictAccept, isARP(arpRequest), arpSender.isInSpan(span), arpTarget.isInSpan(span), countAs(dropreason.SiblingAddress)))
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

// needsLooseReversePath reports whether a port is a pod's further interface on its NAD.
func needsLooseReversePath(p state.Port) bool {
	return !p.IsVM() && len(p.Siblings) > 0 && p.Siblings[0].Sequence < p.Sequence
}

// loosenReversePathFilter changes an interface's rp_filter from strict to loose. A pod inherits the setting from its node.
// A strict filter drops all packets for a further interface, because the route to their sender leads through the first.
func loosenReversePathFilter(ifname string) error {
	const strict, loose = "1", "2"
	path := func(name string) string { return filepath.Join(netdev.Sysctls(), "ipv4/conf", name, "rp_filter") }
	for _, name := range []string{"all", ifname} { // the kernel takes the greater value
		value, err := os.ReadFile(path(name))
		if err != nil {
			return err
		}
		if strings.TrimSpace(string(value)) == strict {
			return os.WriteFile(path(ifname), []byte(loose), 0)
		}
	}
	return nil
}

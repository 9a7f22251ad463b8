// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"slices"

	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
)

// One thread of ovn-controller relays and answers the DHCP of a whole node. It also answers neighbor solicitations, and
// records what routers learn. A port that floods it with any of these frames delays the leases of all others, and so
// does one that floods the DHCP server. So the kernel limits their rate for each port.
//
// OVN has no suitable limit. All ports share a meter of its control plane protection, so one port could use it up. A QoS
// row for each port would make ovn-northd recompute everything whenever a pod starts.

// A rateLimit is a token bucket, in frames. Each rule has a bucket of its own.
type rateLimit struct {
	perSecond uint64
	burst     uint32
	reason    dropreason.Reason
}

var (
	// dhcpLimit is far above the needs of a client.
	// Even the node's own, which retries early, sends only 7 messages in 6 seconds.
	dhcpLimit = rateLimit{perSecond: 10, burst: 100, reason: dropreason.DHCPRate}
	// neighborLimit lets a host fill a neighbor table of Linux's default size at once.
	neighborLimit = rateLimit{perSecond: 100, burst: 1000, reason: dropreason.NeighborRate}
)

// announcementsPerVirtualIP is how many frames a load balancer such as MetalLB sends for each address that it takes over.
const announcementsPerVirtualIP = 10

// neighborLimitOf returns neighborLimit with room to announce all of an attachment's virtual IPs at once.
func neighborLimitOf(a state.Attachment) rateLimit {
	limit := neighborLimit
	limit.burst += announcementsPerVirtualIP * uint32(len(a.Static.VirtualIPs()))
	return limit
}

// dropExcess returns a rule that drops the frames above the limit, of those for which all matches hold.
func (l rateLimit) dropExcess(matches ...[]expr.Any) []expr.Any {
	over := &expr.Limit{Type: expr.LimitTypePkts, Rate: l.perSecond, Unit: expr.LimitTimeSecond, Burst: l.burst, Over: true}
	return countedDrop(l.reason, slices.Concat(matches...), []expr.Any{over})
}

// rateLimitRules returns the rules that limit what a port can make ovn-controller and the DHCP server do.
func rateLimitRules(a state.Attachment) [][]expr.Any {
	hasManyClients := a.MayAnswerRelays() || a.MaySpeakForOtherClients()
	mayServe := a.AllowsDHCPServer() || hasManyClients && !a.Segment().IsRouted() // on layer2, it could flood OVN's relay
	rules := append([][]expr.Any{dhcpRateRule(mayServe)}, arpRateRules(a)...)
	if !a.MaySendIPv6() {
		return rules
	}
	return append(rules, neighborRateRules(a, isICMPv6(neighborSolicitation), isICMPv6(neighborAdvertisement))...)
}

// neighborRateRules returns the rules that limit a port's questions, and those of its answers that can reach ovn-controller.
// Other hosts decide how many answers it sends. So an answer to one ordinary host has no limit, and each other destination has its own.
// Otherwise a neighbor that keeps asking could stop the port from answering its gateway.
func neighborRateRules(a state.Attachment, isQuestion, isAnswer []expr.Any) [][]expr.Any {
	questions, answers := neighborLimitOf(a), neighborLimitOf(a)
	answers.reason = dropreason.NeighborAnswerRate
	firstRouter, lastRouter := topology.RouterMACs()
	destination := load(expr.PayloadBaseLLHeader, 0, 6)
	isMulticast := []expr.Any{load(expr.PayloadBaseLLHeader, 0, 1), mask(1), compare(expr.CmpOpEq, 1)}
	isToRouter := []expr.Any{destination, &expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: firstRouter, ToData: lastRouter}}
	isToLearner := []expr.Any{destination, compare(expr.CmpOpEq, topology.LearnerMAC(a.Network)...)}
	return [][]expr.Any{
		questions.dropExcess(isQuestion),
		answers.dropExcess(isAnswer, isMulticast),
		answers.dropExcess(isAnswer, isToRouter),
		answers.dropExcess(isAnswer, isToLearner),
	}
}

// dhcpRateRule returns the rule that limits datagrams to the port of DHCP servers. Unicasts count too, since they can
// make the server reply to the relay. If server is set, the pod may send for many clients, so only what it sends from
// the port of clients counts.
func dhcpRateRule(server bool) []expr.Any {
	match := matchToDHCPServer()
	if server {
		match = append(match, load(expr.PayloadBaseNetworkHeader, destinationPortOffset-2, 2), compare(expr.CmpOpEq, bigEndian(dhcpv4.ClientPort)...))
	}
	return dhcpLimit.dropExcess(hasEtherType(unix.ETH_P_IP), match)
}

// matchToDHCPServer matches an IPv4 packet with a datagram to the port of DHCP servers.
//
// It doesn't use the kernel's parser, which skips frames that Open vSwitch accepts: those that the sender has
// labeled with another protocol, or that have a wrong IP version. transportHeaderRules drops messages behind IPv4 options.
func matchToDHCPServer() []expr.Any {
	const udp = 20 // the length of an IPv4 header without options
	return []expr.Any{
		load(expr.PayloadBaseNetworkHeader, 9, 1), compare(expr.CmpOpEq, unix.IPPROTO_UDP),
		load(expr.PayloadBaseNetworkHeader, udp+2, 2), compare(expr.CmpOpEq, bigEndian(dhcpv4.ServerPort)...),
		load(expr.PayloadBaseNetworkHeader, 0, 1), mask(0x0f), compare(expr.CmpOpEq, udp/4),
		load(expr.PayloadBaseNetworkHeader, 6, 2), mask(bigEndian(fragmentOffset)...), compare(expr.CmpOpEq, 0, 0),
	}
}

// arpRateRules returns the rules that limit ARP. A router sends it to ovn-controller whenever the sender's address is new
// or was another port's. On a physical network a pod can have any number of neighbors, so only ARP from 0.0.0.0 counts
// there, which OVN allows on every port whose address isn't confirmed yet. The exception is a guest that may choose its
// address, since OVN learns from its ARP.
func arpRateRules(a state.Attachment) [][]expr.Any {
	const operation, sender, reply = 6, 14, 2
	arpWith := func(offset uint32, op expr.CmpOp, value ...byte) []expr.Any {
		return append(hasEtherType(unix.ETH_P_ARP), load(expr.PayloadBaseNetworkHeader, offset, uint32(len(value))), compare(op, value...))
	}
	if a.Segment().IsRouted() || a.MayChooseAddress() {
		return neighborRateRules(a, arpWith(operation, expr.CmpOpNeq, 0, reply), arpWith(operation, expr.CmpOpEq, 0, reply))
	}
	return [][]expr.Any{neighborLimitOf(a).dropExcess(arpWith(sender, expr.CmpOpEq, 0, 0, 0, 0))}
}

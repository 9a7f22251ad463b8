// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpwire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Servers find a lease by the client identifier or by the address, whatever the message's chaddr is. So a workload that names another
// client could release, decline or take over that client's lease. This file has the rules for pods, and dhcpguest.go those for guests.
//
// The node sends all DHCP messages of a pod, with rawlink.NodeMark. The rules in the pod drop those without that mark.
//
// A pod with CAP_NET_RAW or CAP_NET_ADMIN can set the mark. A secret one would not stop it, since it can also get around all rules in
// the pod: AF_XDP sends past the egress hook. Before Linux 5.16 there is no such hook at all. So the rules at both ends also require
// the pod's own identifier, which the node puts at a fixed place in its messages (package dhcpwire).

const (
	// clientIDOffset is where the option after the message type begins, from the UDP header.
	clientIDOffset = cookieOffset + 4 + 3
	// longestLoad is the size of nftables' registers together. Of a longer identifier, the rules check the length and the beginning.
	longestLoad = 4 * unix.NFT_REG_SIZE
)

// isLimitedToOwnLease reports whether a pod may send only the messages that the node sends for it.
func isLimitedToOwnLease(a state.Attachment) bool {
	return a.OnlyNodeSendsDHCP && speaksOnlyForItself(a)
}

// speaksOnlyForItself reports whether neither a role nor audit mode lets a workload use DHCP as it likes.
func speaksOnlyForItself(a state.Attachment) bool {
	return !a.MaySpeakForOtherClients() && !a.MayAnswerRelays() && !a.MayLackPortSecurity()
}

// ownLeaseRules returns the rules that drop a pod's DHCPv4 message unless it has the node's mark, and begins with the pod's identifier.
// isMessage matches the messages.
func ownLeaseRules(a state.Attachment, isMessage []expr.Any) [][]expr.Any {
	if !isLimitedToOwnLease(a) {
		return nil
	}
	rules := [][]expr.Any{
		countedDrop(dropreason.InvalidDHCP, isMessage, matchNodeMark(expr.CmpOpNeq)),
		rule(expr.VerdictAccept, isMessage, matchNodeMark(expr.CmpOpEq), hasMisplacedUDPHeader()),
	}
	for _, id := range clientIDsOf(a) {
		rules = append(rules, rule(expr.VerdictAccept, isMessage, matchFirstOptions(dhcpv4.OptionDHCPMessageType.Code(), 1), matchClientID(id)))
	}
	// The kernel finds no UDP header at all if the IP header's length is wrong, so this rule must not need one.
	return append(rules, countedDrop(dropreason.InvalidDHCP, isMessage))
}

// hasMisplacedUDPHeader matches a message to a DHCP server in which the kernel finds another port. Older kernels misplace the UDP header
// at the egress hook, and have to leave the options to the node's end.
func hasMisplacedUDPHeader() []expr.Any {
	return []expr.Any{load(expr.PayloadBaseTransportHeader, 2, 2), compare(expr.CmpOpNeq, bigEndian(dhcpv4.ServerPort)...)}
}

// matchNodeMark compares a frame's mark with that of the node's frames.
func matchNodeMark(op expr.CmpOp) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, Register: 1}, compare(op, binary.NativeEndian.AppendUint32(nil, rawlink.NodeMark)...)}
}

// readsMark reports whether a rule works only in the pod, because the mark doesn't reach the node's end.
func readsMark(rule []expr.Any) bool {
	return slices.ContainsFunc(rule, func(e expr.Any) bool {
		meta, ok := e.(*expr.Meta)
		return ok && meta.Key == expr.MetaKeyMARK
	})
}

// clientIDsOf returns the identifiers that the node uses for a pod. Without a lease it uses the default one, even if the network sets another.
func clientIDsOf(a state.Attachment) [][]byte {
	ids := [][]byte{dhcpwire.DefaultClientID(a.HardwareAddr())}
	if configured, _ := hex.DecodeString(a.ClientID); len(configured) > 0 { // The daemon has formatted it.
		ids = append(ids, configured)
	}
	return ids
}

// matchClientID matches a message that has a client identifier after its type.
func matchClientID(id []byte) []expr.Any {
	option := dhcpv4.OptionsFromList(dhcpv4.OptClientIdentifier(id)).ToBytes()
	option = option[:min(len(option), longestLoad)]
	match := []expr.Any{load(expr.PayloadBaseTransportHeader, clientIDOffset, uint32(len(option)))}
	register := uint32(unix.NFT_REG_1)
	for part := range slices.Chunk(option, unix.NFT_REG_SIZE) {
		match = append(match, &expr.Cmp{Register: register, Op: expr.CmpOpEq, Data: part})
		register++
	}
	return match
}

// ownLease6Rules returns the rules that drop a pod's DHCPv6 message unless it has the node's mark, and its first option is the DUID that
// the node uses. A router may need a client of its own, to have a prefix delegated.
func ownLease6Rules(a state.Attachment) [][]expr.Any {
	if !isLimitedToOwnLease(a) || a.HasRole(podnet.RoleIPv6Router) {
		return nil
	}
	const optionsOffset = 8 + 4
	option := dhcpv6.Options{&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionClientID, OptionData: dhcpwire.DefaultDUID(a.HardwareAddr())}}.ToBytes()
	hasOtherDUID := []expr.Any{load(expr.PayloadBaseTransportHeader, optionsOffset, uint32(len(option))), compare(expr.CmpOpNeq, option...)}
	return [][]expr.Any{
		countedDrop(dropreason.InvalidDHCP, isToDHCPv6Server(), matchNodeMark(expr.CmpOpNeq)),
		countedDrop(dropreason.InvalidDHCP, isToDHCPv6Server(), hasOtherDUID),
	}
}

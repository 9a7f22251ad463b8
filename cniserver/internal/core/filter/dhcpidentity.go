// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/hex"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Servers find a lease by the client identifier, whatever the message's chaddr is. So a workload that names another client could release,
// decline or take over that client's lease.
//
// The node sends all DHCP messages of a pod, and puts the pod's identifier at a fixed place in them (package dhcpwire). Any other message
// is dropped. A guest has a client of its own, whose options can be in any order. Nor does its ciaddr tell: systemd-networkd rebinds
// from 0.0.0.0 with the host name as the first option, which looks like a forged RELEASE.

const (
	// clientIDOffset is where the option after the message type begins, from the UDP header.
	clientIDOffset = cookieOffset + 4 + 3
	// longestLoad is the size of nftables' registers together. Of a longer identifier, the rules check the length and the beginning.
	longestLoad = 4 * unix.NFT_REG_SIZE
)

// isLimitedToOwnLease reports whether a pod may send only the messages that the node sends for it.
func isLimitedToOwnLease(a state.Attachment) bool {
	return a.OnlyNodeSendsDHCP && !a.MaySpeakForOtherClients() && !a.MayAnswerRelays() && !a.MayLackPortSecurity()
}

// ownLeaseRules returns the rules that drop a pod's DHCPv4 message unless it begins with the pod's identifier. isMessage matches the messages.
func ownLeaseRules(a state.Attachment, isMessage []expr.Any) [][]expr.Any {
	if !isLimitedToOwnLease(a) {
		return nil
	}
	// Older kernels misplace the UDP header at the egress hook. They find another port there, and leave the check to the node's end.
	isMisplaced := []expr.Any{load(expr.PayloadBaseTransportHeader, 2, 2), compare(expr.CmpOpNeq, bigEndian(dhcpv4.ServerPort)...)}
	rules := [][]expr.Any{rule(expr.VerdictAccept, isMessage, isMisplaced)}
	for _, id := range clientIDsOf(a) {
		rules = append(rules, rule(expr.VerdictAccept, isMessage, matchFirstOptions(dhcpv4.OptionDHCPMessageType.Code(), 1), matchClientID(id)))
	}
	// The kernel finds no UDP header at all if the IP header's length is wrong, so this rule must not need one.
	return append(rules, countedDrop(dropreason.InvalidDHCP, isMessage))
}

// clientIDsOf returns the identifiers that the node uses for a pod. Without a lease it uses the default one, even if the network sets another.
func clientIDsOf(a state.Attachment) [][]byte {
	ids := [][]byte{append([]byte{1}, a.HardwareAddr()...)}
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

// ownLease6Rules returns the rule that drops a pod's DHCPv6 message unless its first option is the DUID that the node uses. A router may
// need a client of its own, to have a prefix delegated.
func ownLease6Rules(a state.Attachment) [][]expr.Any {
	if !isLimitedToOwnLease(a) || a.HasRole(podnet.RoleIPv6Router) {
		return nil
	}
	const optionsOffset = 8 + 4
	duid := &dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: a.HardwareAddr()}
	option := dhcpv6.Options{dhcpv6.OptClientID(duid)}.ToBytes()
	return [][]expr.Any{countedDrop(dropreason.InvalidDHCP, isToDHCPv6Server(), []expr.Any{
		load(expr.PayloadBaseTransportHeader, optionsOffset, uint32(len(option))), compare(expr.CmpOpNeq, option...),
	})}
}

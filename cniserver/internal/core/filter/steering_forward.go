// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"fmt"
	"strings"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
)

// The nftables library lacks the expression fwd, so this file writes the netlink messages for the one rule that has it.
// Duplicating a frame and dropping the original is no substitute, because a pod's TCP would take that for a failure to send.

// corruptsForwardedFrames reports whether the kernel accepts fwd or dup at the egress hook, but adds a second Ethernet header there.
func corruptsForwardedFrames() bool {
	var system unix.Utsname
	_ = unix.Uname(&system) // it fails only for an invalid pointer
	release := unix.ByteSliceToString(system.Release[:])
	return strings.HasPrefix(release, "5.16.") || strings.HasPrefix(release, "5.17.") || strings.HasPrefix(release, "5.18.")
}

// write writes the chain in a pod.
func (f forward) write(netns *podif.Netns) error {
	batch, err := forwardingChainBatch(f.chain, f.ifindex)
	if err != nil {
		return err
	}
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: int(netns.Fd())})
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	defer func() { go conn.Close() }() // see closeLater
	_, err = conn.SendMessages(batch)
	if err == nil {
		_, err = conn.Receive() // the first error, or else the only acknowledgment
	}
	if err != nil {
		return fmt.Errorf("write nftables chain %s: %w", f.chain, err)
	}
	return nil
}

// forwardingChainBatch returns the messages that create a chain, empty it, and add the rule "fwd to IFINDEX".
func forwardingChainBatch(chain string, ifindex int) ([]netlink.Message, error) {
	loadIndex, err := expr.Marshal(unix.NFPROTO_NETDEV, &expr.Immediate{Register: 1, Data: binaryutil.NativeEndian.PutUint32(uint32(ifindex))})
	if err != nil {
		return nil, err
	}
	expressions := nl.NewRtAttr(unix.NLA_F_NESTED|unix.NFTA_RULE_EXPRESSIONS, nil)
	expressions.AddRtAttr(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, loadIndex)
	forward := expressions.AddRtAttr(unix.NLA_F_NESTED|unix.NFTA_LIST_ELEM, nil)
	forward.AddRtAttr(unix.NFTA_EXPR_NAME, nl.ZeroTerminated("fwd"))
	forward.AddRtAttr(unix.NLA_F_NESTED|unix.NFTA_EXPR_DATA, nil).AddRtAttr(unix.NFTA_FWD_SREG_DEV, binaryutil.BigEndian.PutUint32(1))

	text := func(kind int, value string) *nl.RtAttr { return nl.NewRtAttr(kind, nl.ZeroTerminated(value)) }
	inTable, inChain := text(unix.NFTA_RULE_TABLE, tableName), text(unix.NFTA_RULE_CHAIN, chain)
	const command = unix.NFNL_SUBSYS_NFTABLES << 8
	return []netlink.Message{
		nftablesMessage(unix.NFNL_MSG_BATCH_BEGIN, 0),
		nftablesMessage(command|unix.NFT_MSG_NEWTABLE, netlink.Create, text(unix.NFTA_TABLE_NAME, tableName)),
		nftablesMessage(command|unix.NFT_MSG_NEWCHAIN, netlink.Create, text(unix.NFTA_CHAIN_TABLE, tableName), text(unix.NFTA_CHAIN_NAME, chain)),
		nftablesMessage(command|unix.NFT_MSG_DELRULE, 0, inTable, inChain),
		nftablesMessage(command|unix.NFT_MSG_NEWRULE, netlink.Create|netlink.Acknowledge, inTable, inChain, expressions),
		nftablesMessage(unix.NFNL_MSG_BATCH_END, 0),
	}, nil
}

// nftablesMessage returns a request about the family netdev.
func nftablesMessage(kind netlink.HeaderType, flags netlink.HeaderFlags, attributes ...*nl.RtAttr) netlink.Message {
	data := append([]byte{unix.NFPROTO_NETDEV, unix.NFNETLINK_V0}, bigEndian(unix.NFNL_SUBSYS_NFTABLES)...)
	for _, attribute := range attributes {
		data = append(data, attribute.Serialize()...)
	}
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: data}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"encoding/binary"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/drops"
)

// maxRulesRead is far above the length of our chains. A pod with CAP_NET_ADMIN can add any number of rules to its own,
// and the nftables library would keep and decode them all.
const maxRulesRead = 1000

// ruleCount is the counter of a rule. The kernel never reuses a handle within a table.
type ruleCount struct {
	handle uint64
	reason drops.Reason
	frames uint64
}

// readCounters returns the counters of a chain that are above zero, as far as it can be read. If pod is nil, the chain is the node's.
func readCounters(pod *Netns, chain string) (counts []ruleCount) {
	where := netns.None()
	if pod != nil {
		where = netns.NsHandle(pod.Fd())
	}
	socket, err := nl.GetNetlinkSocketAt(where, netns.None(), unix.NETLINK_NETFILTER)
	if err != nil {
		return counts
	}
	defer socket.Close()
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.NFPROTO_NETDEV})
	request.AddData(nl.NewRtAttr(unix.NFTA_RULE_TABLE, nl.ZeroTerminated(guardTable)))
	request.AddData(nl.NewRtAttr(unix.NFTA_RULE_CHAIN, nl.ZeroTerminated(chain)))
	if socket.SetReceiveTimeout(&unix.Timeval{Sec: 1}) != nil || socket.Send(request) != nil {
		return counts
	}
	for read := 0; read < maxRulesRead; {
		messages, _, err := socket.Receive()
		if err != nil {
			return counts
		}
		for _, m := range messages {
			if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWRULE {
				return counts // the end of the chain, or an error
			}
			if count := parseRuleCount(m.Data[nl.SizeofNfgenmsg:]); count.frames > 0 && count.reason.IsKnown() {
				counts = append(counts, count)
			}
		}
		read += len(messages)
	}
	return counts
}

func parseRuleCount(rule []byte) ruleCount {
	count := ruleCount{handle: numberAt(rule, unix.NFTA_RULE_HANDLE)}
	// A comment has a byte for its type and one for its length. The library's parser trusts that length, which a pod can choose.
	if comment := attributesAt(rule, unix.NFTA_RULE_USERDATA); len(comment) == 1 && len(comment[0]) > 2 {
		count.reason = drops.Reason(unix.ByteSliceToString(comment[0][2:]))
	}
	for _, expression := range attributesAt(rule, unix.NFTA_RULE_EXPRESSIONS, unix.NFTA_LIST_ELEM) {
		if name := attributesAt(expression, unix.NFTA_EXPR_NAME); len(name) == 1 && unix.ByteSliceToString(name[0]) == "counter" {
			count.frames = numberAt(expression, unix.NFTA_EXPR_DATA, unix.NFTA_COUNTER_PACKETS)
		}
	}
	return count
}

// numberAt returns the 64-bit netlink attribute at a path, or 0.
func numberAt(data []byte, path ...uint16) uint64 {
	values := attributesAt(data, path...)
	if len(values) != 1 || len(values[0]) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(values[0])
}

// attributesAt returns the values of the netlink attributes at a path of nested types.
func attributesAt(data []byte, path ...uint16) (values [][]byte) {
	if len(path) == 0 {
		return [][]byte{data}
	}
	decoder, err := netlink.NewAttributeDecoder(data)
	if err != nil {
		return nil
	}
	for decoder.Next() {
		if decoder.Type() == path[0] {
			values = append(values, attributesAt(decoder.Bytes(), path[1:]...)...)
		}
	}
	return values
}

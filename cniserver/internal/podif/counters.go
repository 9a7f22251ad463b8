// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"bytes"
	"slices"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// maxRulesRead is far above the length of our chains. A pod with CAP_NET_ADMIN can add any number of rules to its own,
// and the nftables library would keep and decode them all.
const maxRulesRead = 1000

// hasCounted reports whether a chain can be read, and has a counter above zero. If pod is nil, the chain is the node's.
func hasCounted(pod *Netns, chain string) bool {
	where := netns.None()
	if pod != nil {
		where = netns.NsHandle(pod.Fd())
	}
	socket, err := nl.GetNetlinkSocketAt(where, netns.None(), unix.NETLINK_NETFILTER)
	if err != nil {
		return false
	}
	defer socket.Close()
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.NFPROTO_NETDEV})
	request.AddData(nl.NewRtAttr(unix.NFTA_RULE_TABLE, nl.ZeroTerminated(guardTable)))
	request.AddData(nl.NewRtAttr(unix.NFTA_RULE_CHAIN, nl.ZeroTerminated(chain)))
	if socket.SetReceiveTimeout(&unix.Timeval{Sec: 1}) != nil || socket.Send(request) != nil {
		return false
	}
	for read := 0; read < maxRulesRead; {
		messages, _, err := socket.Receive()
		if err != nil {
			return false
		}
		for _, m := range messages {
			if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWRULE {
				return false // the end of the chain, or an error
			}
			expressions := attributesAt(m.Data[nl.SizeofNfgenmsg:], unix.NFTA_RULE_EXPRESSIONS, unix.NFTA_LIST_ELEM)
			if slices.ContainsFunc(expressions, isNonzeroCounter) {
				return true
			}
		}
		read += len(messages)
	}
	return false
}

func isNonzeroCounter(expression []byte) bool {
	name := attributesAt(expression, unix.NFTA_EXPR_NAME)
	if len(name) != 1 || unix.ByteSliceToString(name[0]) != "counter" {
		return false
	}
	packets := attributesAt(expression, unix.NFTA_EXPR_DATA, unix.NFTA_COUNTER_PACKETS)
	return len(packets) == 1 && !bytes.Equal(packets[0], make([]byte, 8))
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

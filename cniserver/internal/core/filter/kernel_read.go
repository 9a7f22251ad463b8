// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
)

// maxRulesRead is far above the length of our chains. A pod with CAP_NET_ADMIN can add any number of rules to its own,
// and the nftables library would keep and decode them all.
const maxRulesRead = 1000

// ruleCount is a rule, with its counter if it counts drops. The kernel never reuses a handle within a table.
type ruleCount struct {
	handle uint64
	reason dropreason.Reason
	frames uint64
}

// A reading is what the kernel has of some chains.
type reading struct {
	// generation is the result of ownWrites.generation.
	generation uint32
	// chains has the rules of each chain, up to maxRulesRead. It is nil if they were not read.
	chains map[string][]ruleCount
}

// readChains reads chains in the end's network namespace. If the generation is still the known one, it reads nothing else.
func (e *end) readChains(names []string, known uint32) (reading, error) {
	socket, err := openSocket(e.netns)
	if err != nil {
		return reading{}, fmt.Errorf("open a socket for nftables: %w", err)
	}
	defer func() { go socket.Close() }() // see closeLater
	generation, err := e.writes.generation(socket)
	if err != nil {
		return reading{}, fmt.Errorf("nftables: %w", err)
	}
	if known != unknownGeneration && generation == known {
		return reading{generation: generation}, nil
	}
	r := reading{generation: generation, chains: map[string][]ruleCount{}}
	for i, name := range names {
		r.chains[name], err = readRules(socket, name)
		if err != nil {
			return reading{}, fmt.Errorf("read nftables chain %s: %w", name, err)
		}
		if len(r.chains[name]) == maxRulesRead { // the socket is still busy with the rest of this chain
			others, err := e.readChains(names[i+1:], unknownGeneration)
			maps.Copy(r.chains, others.chains)
			return r, err
		}
	}
	return r, nil
}

func openSocket(path string) (*nl.NetlinkSocket, error) {
	if path == "" {
		return nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_NETFILTER)
	}
	pod, err := netns.GetFromPath(path)
	if err != nil {
		return nil, err
	}
	defer pod.Close()
	return nl.GetNetlinkSocketAt(pod, netns.None(), unix.NETLINK_NETFILTER)
}

func newRequest(kind, flags int) *nl.NetlinkRequest {
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|kind, flags)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.NFPROTO_NETDEV})
	return request
}

func readGeneration(socket *nl.NetlinkSocket) (uint32, error) {
	if err := errors.Join(socket.SetReceiveTimeout(&unix.Timeval{Sec: 10}), socket.Send(newRequest(unix.NFT_MSG_GETGEN, 0))); err != nil {
		return 0, err
	}
	messages, _, err := socket.Receive()
	if err != nil {
		return 0, err
	}
	for _, m := range messages {
		if m.Header.Type == unix.NLMSG_ERROR {
			return 0, fmt.Errorf("the kernel doesn't support it, or denies access to it: %w", unix.Errno(-int32(binary.NativeEndian.Uint32(m.Data))))
		}
		if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWGEN {
			continue
		}
		if ids := attributesAt(m.Data[nl.SizeofNfgenmsg:], unix.NFTA_GEN_ID); len(ids) == 1 {
			return binary.BigEndian.Uint32(ids[0]), nil
		}
	}
	return 0, errors.New("the kernel's answer lacks the generation of the rules")
}

// readRules returns the rules of a chain, and none if it is missing.
func readRules(socket *nl.NetlinkSocket, chain string) (rules []ruleCount, err error) {
	request := newRequest(unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP)
	request.AddData(nl.NewRtAttr(unix.NFTA_RULE_TABLE, nl.ZeroTerminated(tableName)))
	request.AddData(nl.NewRtAttr(unix.NFTA_RULE_CHAIN, nl.ZeroTerminated(chain)))
	if err := socket.Send(request); err != nil {
		return nil, err
	}
	for {
		messages, _, err := socket.Receive()
		if err != nil {
			return nil, err
		}
		for _, m := range messages {
			isRule := m.Header.Type == unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWRULE
			if !isRule || len(rules) == maxRulesRead {
				return rules, nil
			}
			rules = append(rules, parseRuleCount(m.Data[nl.SizeofNfgenmsg:]))
		}
	}
}

func parseRuleCount(rule []byte) ruleCount {
	count := ruleCount{handle: numberAt(rule, unix.NFTA_RULE_HANDLE)}
	// A comment has a byte for its type and one for its length. The library's parser trusts that length, which a pod can choose.
	if comment := attributesAt(rule, unix.NFTA_RULE_USERDATA); len(comment) == 1 && len(comment[0]) > 2 {
		count.reason = dropreason.Reason(unix.ByteSliceToString(comment[0][2:]))
	}
	if !count.reason.IsKnown() {
		return count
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

// attributesAt returns the values of the netlink attributes at a path of nested types. They share their memory with data, since a
// node reads every rule of every port again and again.
func attributesAt(data []byte, path ...uint16) (values [][]byte) {
	attributes, _ := nl.ParseRouteAttr(data) // it returns none if they are malformed
	for _, a := range attributes {
		switch {
		case a.Attr.Type&nl.NLA_TYPE_MASK != path[0]:
		case len(path) == 1:
			values = append(values, a.Value)
		default:
			values = append(values, attributesAt(a.Value, path[1:]...)...)
		}
	}
	return values
}

// unknownGeneration says that only a reading of the chains can tell whether they have changed.
const unknownGeneration = 0

// ownWrites counts the daemon's transactions in a network namespace. The kernel has one generation for all rules there, so
// without this count each change of one port would have the chains of all others read again.
type ownWrites struct {
	running   atomic.Int32
	committed atomic.Uint32
}

// count calls write, which reports whether it has surely committed a transaction. One that is not counted only causes a reading.
func (w *ownWrites) count(write func() (hasCommitted bool)) {
	w.running.Add(1)
	defer w.running.Add(-1)
	if write() {
		w.committed.Add(1)
	}
}

// generation returns a number that changes with each transaction that was not counted.
func (w *ownWrites) generation(socket *nl.NetlinkSocket) (uint32, error) {
	committed := w.committed.Load()
	all, err := readGeneration(socket)
	if err != nil || w.running.Load() > 0 || w.committed.Load() != committed {
		return unknownGeneration, err
	}
	return all - committed, nil
}

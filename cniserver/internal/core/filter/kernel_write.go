// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
)

// The functions in this file work in a pod's network namespace, or in the node's if pod is nil.

// commit replaces the chains of some parts in one transaction. Their forwards precede it, and have no effect by themselves.
func commit(pod *podif.Netns, parts ...part) error {
	conn, table, err := openTable(pod, tableName)
	if err != nil {
		return err
	}
	defer closeLater(conn)
	var all part
	for _, p := range parts {
		all.forwards = append(all.forwards, p.forwards...)
		all.sets = append(all.sets, p.sets...)
		all.chains = append(all.chains, p.chains...)
	}
	for _, f := range all.forwards {
		if err := f.write(pod); err != nil {
			return err
		}
	}
	if err := addSets(conn, table, all.sets...); err != nil {
		return err
	}
	for _, c := range all.chains {
		c.addTo(conn, table)
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	return nil
}

// deleteParts deletes the chains of some parts, as far as they exist.
func deleteParts(pod *podif.Netns, parts ...part) error {
	var empty part
	for _, name := range chainNamesOf(parts) {
		empty.chains = append(empty.chains, chain{name: name})
	}
	return commit(pod, empty)
}

// addTo adds the replacement of a chain to a batch, or its deletion if it has no rules.
func (c chain) addTo(conn *nftables.Conn, table *nftables.Table) {
	if len(c.rules) == 0 {
		// The chain is added first, because the deletion of a missing one would fail the batch.
		conn.DelChain(conn.AddChain(&nftables.Chain{Name: c.name, Table: table}))
		return
	}
	added := conn.AddChain(&nftables.Chain{
		Name: c.name, Table: table, Type: nftables.ChainTypeFilter, Hooknum: &c.hook, Priority: &c.priority, Device: c.device,
	})
	conn.FlushChain(added)
	for _, rule := range c.rules {
		conn.AddRule(&nftables.Rule{Table: table, Chain: added, Exprs: rule, UserData: commentOf(rule)})
	}
}

// addSets adds all sets of a batch. A set's ID has to be unique within its batch alone. Without one, the library would
// take it from a global counter that has no lock.
func addSets(conn *nftables.Conn, table *nftables.Table, sets ...set) error {
	for i, s := range sets {
		s.Table = table
		s.ID = uint32(i + 1)
		if err := s.addTo(conn); err != nil {
			return fmt.Errorf("write nftables set %s: %w", s.Name, err)
		}
	}
	return nil
}

// elementsPerMessage keeps a list of elements within the 64 KiB of a netlink attribute.
const elementsPerMessage = 1000

// addTo adds a set to a batch. It replaces the set's elements, unless rules fill it.
func (s *set) addTo(conn *nftables.Conn) error {
	if err := conn.AddSet(&s.Set, nil); err != nil || s.Dynamic {
		return err
	}
	conn.FlushSet(&s.Set)
	for elements := range slices.Chunk(s.elements(), elementsPerMessage) {
		if err := conn.SetAddElements(&s.Set, elements); err != nil {
			return err
		}
	}
	return nil
}

// openTable creates a table if it is missing. The caller closes the connection.
func openTable(pod *podif.Netns, name string) (*nftables.Conn, *nftables.Table, error) {
	options := []nftables.ConnOption{nftables.AsLasting(), nftables.WithSockOptions(enlargeBuffers)}
	if pod != nil {
		options = append(options, nftables.WithNetNSFd(int(pod.Fd())))
	}
	conn, err := nftables.New(options...)
	if err != nil {
		return nil, nil, fmt.Errorf("nftables: %w", err)
	}
	table := conn.AddTable(&nftables.Table{Name: name, Family: nftables.TableFamilyNetdev})
	// A kernel without nf_tables answers a batch once, but Flush waits for an answer to each message of it.
	if err := conn.Flush(); err != nil {
		closeLater(conn)
		return nil, nil, fmt.Errorf("write nftables table %s: %w", name, err)
	}
	return conn, table, nil
}

// enlargeBuffers makes room for the longest chain. Its rules are sent in one batch, and the kernel echoes and acknowledges
// each before any answer is read. The sizes are only limits, and take no memory.
func enlargeBuffers(conn *netlink.Conn) error {
	const size = 4 << 20
	return errors.Join(conn.SetWriteBuffer(size), conn.SetReadBuffer(size))
}

// closeLater closes a connection in the background. After a change, closing takes the kernel several milliseconds,
// which an ADD or DEL need not wait for.
func closeLater(conn *nftables.Conn) { go conn.CloseLasting() }

// The nftables library lacks the expression fwd, so the functions below write the netlink messages for the one rule that has it.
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

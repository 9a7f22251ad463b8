// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/tcfilter"
)

// isolationPrefix, followed by an interface's name, names the nftables table that isolates the interface.
const isolationPrefix = "ovn-dhcp-ipam-isolate-"

func isolationTable(ifname string) *nftables.Table {
	return &nftables.Table{Name: isolationPrefix + ifname, Family: nftables.TableFamilyNetdev}
}

// ErrNoNftables means that Isolate could only call DisableIPStack, because the kernel lacks nftables.
var ErrNoNftables = errors.New("the kernel has no nftables for network devices")

// ownMark is the packet mark that tells the daemon's frames from those of other programs on the node.
const ownMark = rawlink.NodeMark

// OpenIsolated opens a link whose frames pass the filters of Isolate and IsolateBorrowed.
func OpenIsolated(ifname string) (*dhcp.Link, error) {
	link, err := rawlink.Open("", ifname, rawlink.Options{Mark: ownMark})
	return (*dhcp.Link)(link), err
}

// Isolate reserves an interface for OpenIsolated. It calls DisableIPStack, and makes nftables drop all incoming frames,
// even if another program changes the interface's sysctls. Packet sockets for all protocols get their frames before
// nftables' ingress hook. From Linux 5.16 on, nftables also drops what other programs send.
//
// Call it as soon as the interface exists. Some hosts, such as Flatcar, run a DHCP client on each new interface.
func Isolate(ifname string) error {
	err := dropForeignFrames(ifname, true)
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = dropForeignFrames(ifname, false)
	}
	if err := unconfigure(ifname); err != nil {
		return err
	}
	if IsMissingInNftables(err) {
		err = fmt.Errorf("%w: %w", ErrNoNftables, err)
	}
	if err != nil {
		return fmt.Errorf("isolate interface %s by nftables: %w", ifname, err)
	}
	return nil
}

// unconfigure calls DisableIPStack, and removes the IPv4 addresses of a DHCP client that was faster than the filters.
// The kernel removes their routes with them.
func unconfigure(ifname string) error {
	if err := DisableIPStack(ifname); err != nil {
		return err
	}
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("interface %s: %w", ifname, err)
	}
	if link.Attrs().RawFlags&unix.IFF_UP == 0 {
		return nil // No client can have run yet. This saves listing all addresses of the node.
	}
	addrs, err := nldump.Retry(func() ([]netlink.Addr, error) { return netlink.AddrList(link, netlink.FAMILY_V4) })
	if err != nil {
		return fmt.Errorf("list the addresses of interface %s: %w", ifname, err)
	}
	for _, addr := range addrs {
		err := netlink.AddrDel(link, &addr)
		if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return fmt.Errorf("remove address %s from interface %s: %w", addr.IPNet, ifname, err)
		}
	}
	return nil
}

// IsMissingInNftables reports whether an error of nftables says that the object is missing, or that the kernel has no
// objects of its kind.
func IsMissingInNftables(err error) bool {
	missing := []error{unix.ENOENT, unix.EOPNOTSUPP, unix.EAFNOSUPPORT, unix.EPROTONOSUPPORT}
	return slices.ContainsFunc(missing, func(target error) bool { return errors.Is(err, target) })
}

func dropForeignFrames(ifname string, withEgress bool) error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(isolationTable(ifname))
	// A kernel without nf_tables answers a batch once, but Flush waits for an answer to each message of it.
	if err := conn.Flush(); err != nil {
		return err
	}
	conn.DelTable(table) // a chain left from an earlier device of this name may not attach to the new one
	conn.AddTable(table)
	conn.AddChain(&nftables.Chain{
		Name: "ingress", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookIngress,
		Priority: nftables.ChainPriorityFirst, Device: ifname, Policy: new(nftables.ChainPolicyDrop),
	})
	if withEgress {
		addEgressChain(conn, table, ifname)
	}
	return conn.Flush()
}

// addEgressChain lets only frames with ownMark out. It clears the mark, which Open vSwitch would otherwise pass on.
func addEgressChain(conn *nftables.Conn, table *nftables.Table, ifname string) {
	chain := conn.AddChain(&nftables.Chain{
		Name: "egress", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookEgress,
		Priority: nftables.ChainPriorityFirst, Device: ifname, Policy: new(nftables.ChainPolicyDrop),
	})
	conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.NativeEndian.PutUint32(ownMark)},
		&expr.Immediate{Register: 1, Data: binaryutil.NativeEndian.PutUint32(0)},
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1, SourceRegister: true},
		&expr.Verdict{Kind: expr.VerdictAccept},
	}})
}

// IsolatedInterfaces returns the interfaces for which Isolate has left rules, whether or not they still exist.
func IsolatedInterfaces() (ifnames []string) {
	conn, err := nftables.New()
	if err != nil {
		return nil
	}
	tables, _ := conn.ListTablesOfFamily(nftables.TableFamilyNetdev) // the kernel may have no nftables
	for _, table := range tables {
		if ifname, ok := strings.CutPrefix(table.Name, isolationPrefix); ok {
			ifnames = append(ifnames, ifname)
		}
	}
	return ifnames
}

// EndIsolation removes the rules of Isolate, if there are any.
func EndIsolation(ifname string) error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	conn.DelTable(isolationTable(ifname))
	if err := conn.Flush(); err != nil && !IsMissingInNftables(err) {
		return fmt.Errorf("delete the nftables table of interface %s: %w", ifname, err)
	}
	return nil
}

// IsolateBorrowed is like Isolate, but for the interface of a borrowed virtual function. It uses tc's filters, which stay
// with a device when udev renames it, and end with the device. In newer kernels an nftables chain stays with the name,
// which another NIC of the node may get next. Isolate can't use tc, because Open vSwitch manages the qdiscs of its ports.
func IsolateBorrowed(ifname string) error {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("interface %s: %w", ifname, err)
	}
	index := link.Attrs().Index
	qdisc := netlink.QdiscAttrs{LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}
	err = netlink.QdiscAdd(&netlink.Clsact{QdiscAttrs: qdisc})
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add the qdisc clsact to interface %s: %w", ifname, err)
	}
	drop := bpf.RetConstant{Val: uint32(netlink.TC_ACT_SHOT)}
	err = setTCFilter(index, netlink.HANDLE_MIN_INGRESS, drop)
	if err != nil {
		return fmt.Errorf("filter the incoming frames of interface %s: %w", ifname, err)
	}
	err = setTCFilter(index, netlink.HANDLE_MIN_EGRESS,
		bpf.LoadExtension{Num: bpf.ExtMark},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ownMark, SkipTrue: 1},
		drop,
		bpf.RetConstant{Val: uint32(netlink.TC_ACT_OK)},
	)
	if err != nil {
		return fmt.Errorf("filter the outgoing frames of interface %s: %w", ifname, err)
	}
	return unconfigure(ifname)
}

// setTCFilter adds or replaces a filter whose classic BPF program returns tc's action. The netlink library can attach only
// eBPF programs.
func setTCFilter(index int, parent uint32, program ...bpf.Instruction) error {
	assembled, err := bpf.Assemble(program)
	if err != nil {
		return err
	}
	code, err := binary.Append(nil, binary.NativeEndian, assembled)
	if err != nil {
		return err
	}
	const handle, priority = 1, 1
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_BPF_OPS_LEN, nl.Uint16Attr(uint16(len(assembled))))
	options.AddRtAttr(nl.TCA_BPF_OPS, code)
	options.AddRtAttr(nl.TCA_BPF_FLAGS, nl.Uint32Attr(nl.TCA_BPF_FLAG_ACT_DIRECT))
	attrs := netlink.FilterAttrs{LinkIndex: index, Handle: handle, Parent: parent, Priority: priority, Protocol: unix.ETH_P_ALL}
	return tcfilter.Create(attrs, "bpf", options, 0)
}

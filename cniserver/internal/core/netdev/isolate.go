// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// isolationPrefix, followed by an interface's name, names the nftables table that isolates the interface.
const isolationPrefix = "ovn-dhcp-ipam-isolate-"

func isolationTable(ifname string) *nftables.Table {
	return &nftables.Table{Name: isolationPrefix + ifname, Family: nftables.TableFamilyNetdev}
}

// ErrNoNftables means that Isolate could only call DisableIPStack, because the kernel lacks nftables.
var ErrNoNftables = errors.New("the kernel has no nftables for network devices")

// ownMark is the packet mark that tells the daemon's frames from those of other programs on the node.
const ownMark = 0x44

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdev

import (
	"errors"
	"fmt"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// isolationPrefix and an interface's name are the name of the nftables table that isolates it.
const isolationPrefix = "ovn-dhcp-ipam-isolate-"

func isolationTable(ifname string) *nftables.Table {
	return &nftables.Table{Name: isolationPrefix + ifname, Family: nftables.TableFamilyNetdev}
}

// Isolate leaves an interface, which is still down, to packet sockets. The node's IP stack gets nothing from it,
// and has no address there. Packet sockets for all protocols get their frames before nftables' ingress hook.
func Isolate(ifname string) error {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return fmt.Errorf("interface %s: %w", ifname, err)
	}
	err = netlink.LinkSetIP6AddrGenMode(link, nl.IN6_ADDR_GEN_MODE_NONE)
	if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) { // the kernel may have no IPv6
		return fmt.Errorf("turn off the link-local address of interface %s: %w", ifname, err)
	}
	if err := dropIngress(ifname); err != nil {
		return fmt.Errorf("isolate interface %s by nftables: %w", ifname, err)
	}
	return nil
}

func dropIngress(ifname string) error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(isolationTable(ifname))
	// A kernel without nf_tables answers a batch once, but Flush waits for an answer to each message of it.
	if err := conn.Flush(); err != nil {
		return err
	}
	conn.DelTable(table) // a chain that has outlived a former device may not take the new one
	conn.AddTable(table)
	conn.AddChain(&nftables.Chain{
		Name: "ingress", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookIngress,
		Priority: nftables.ChainPriorityFirst, Device: ifname, Policy: new(nftables.ChainPolicyDrop),
	})
	return conn.Flush()
}

// Isolated returns the interfaces for which Isolate has left rules, whether or not they still exist.
func Isolated() (ifnames []string) {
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
	if err := conn.Flush(); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete the nftables table of interface %s: %w", ifname, err)
	}
	return nil
}

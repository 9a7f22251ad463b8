// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// A port on standby gets a copy of what the pods on its node send to the guest. These frames would wait in the queue of the
// tap device, and the guest would get them again when it resumes. So the kernel drops unicast frames until it has seen one
// from the guest, which needs no daemon.

// standbyTable returns the name of the nftables table with an attachment's standby filter.
func standbyTable(a state.Attachment) string { return tableName + "-standby-" + a.HostIfName }

// installStandbyFilter installs the filter at the node's end of a veth pair. Before Linux 5.16, which has added the egress
// hook, it leaves an empty table.
func installStandbyFilter(a state.Attachment) error {
	conn, table, err := openTable(nil, standbyTable(a))
	if err != nil {
		return err
	}
	defer closeLater(conn)
	const arrived = "arrived"
	if err := addSets(conn, table, set{Set: nftables.Set{Name: arrived, KeyType: nftables.TypeIFIndex, Dynamic: true}}); err != nil {
		return err
	}
	addChain := func(name string, hook *nftables.ChainHook, rule ...expr.Any) {
		chain := conn.AddChain(&nftables.Chain{
			Name: name, Table: table, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: nftables.ChainPriorityRaw, Device: a.HostIfName,
		})
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
	}
	addChain("from-guest", nftables.ChainHookIngress,
		load(expr.PayloadBaseLLHeader, 6, 6), compare(expr.CmpOpEq, a.HardwareAddr()...),
		&expr.Meta{Key: expr.MetaKeyIIF, Register: 1},
		&expr.Dynset{SrcRegKey: 1, SetName: arrived, Operation: unix.NFT_DYNSET_OP_ADD},
	)
	dropUntilArrival := append(isUnicastFrame(),
		&expr.Meta{Key: expr.MetaKeyOIF, Register: 1},
		&expr.Lookup{SourceRegister: 1, SetName: arrived, Invert: true},
		&expr.Verdict{Kind: expr.VerdictDrop},
	)
	addChain("to-guest", nftables.ChainHookEgress, dropUntilArrival...)
	if err := conn.Flush(); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return fmt.Errorf("write nftables table %s: %w", table.Name, err)
	}
	return nil
}

// RemoveStandbyFilter removes an attachment's standby filter, and reports whether it had one. So that is true only once for
// each migration, even if the daemon restarts.
func RemoveStandbyFilter(a state.Attachment) (removed bool, err error) {
	conn, err := nftables.New(nftables.AsLasting())
	if err == nil {
		defer closeLater(conn)
		conn.DelTable(&nftables.Table{Name: standbyTable(a), Family: nftables.TableFamilyNetdev})
		err = conn.Flush()
	}
	if err != nil && !netdev.IsMissingInNftables(err) {
		return false, fmt.Errorf("delete nftables table %s: %w", standbyTable(a), err)
	}
	return err == nil, nil
}

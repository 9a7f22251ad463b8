// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// virtualMACRules returns the rules that keep an attachment from being a DHCP client with a virtual MAC address. Port
// security allows DHCP from every MAC address of a port, and dhcpv4Rules checks chaddr only for the port's own.
func virtualMACRules(a state.Attachment) (rules [][]expr.Any) {
	if a.HasRole(podnet.RoleDHCPRelay) {
		return nil // it may relay, so no chaddr is checked
	}
	match := matchToDHCPServer()
	if a.HasRole(podnet.RoleDHCPServer) {
		match = append(match, matchBootRequest()...)
	}
	for _, mac := range a.VirtualMACs() {
		rules = append(rules, countedDrop(drops.InvalidDHCP, isFromMAC(mac), hasEtherType(unix.ETH_P_IP), match))
	}
	return rules
}

func isFromMAC(mac net.HardwareAddr) []expr.Any {
	return []expr.Any{load(expr.PayloadBaseLLHeader, sourceMACOffset, 6), compare(expr.CmpOpEq, mac...)}
}

// OVN sends a frame for a virtual MAC address to every member that it can reach without the physical network. A backup
// that forwards packets would send it on a second time. So the pod's interface acts like a port of a learning switch. A
// frame from the address that arrives shows that another member has it, and frames for it are then dropped. The first
// frame that the pod itself sends from it ends that. No daemon takes part, so a failover doesn't wait for one.
//
// The rules are at the pod's end, because a drop at the node's end is a failed send for Open vSwitch's userspace datapath,
// which then discards the other frames of its batch.

const (
	// backupInSuffix and backupOutSuffix are the suffixes of the names of the backup filter's chains, and
	// elsewhereSuffix is that of its set of the addresses that other members have.
	backupInSuffix, backupOutSuffix, elsewhereSuffix = "-vmac-in", "-vmac-out", "-vmac-elsewhere"
	// elsewhereTimeout is how long a virtual MAC address counts as another member's after that member's last frame.
	elsewhereTimeout = 10 * time.Second
	// dynsetDelete is NFT_DYNSET_OP_DELETE.
	dynsetDelete = 2
)

// installBackupFilter keeps the frames for an attachment's virtual MAC addresses from it while another member has them.
// It can be repeated, and keeps what the filter has learned.
func installBackupFilter(a state.Attachment, netns *Netns) error {
	if len(a.VirtualMACs()) == 0 || a.IsPassthrough() {
		return nil
	}
	elsewhere := a.IfName + elsewhereSuffix
	var in, out [][]expr.Any
	for _, mac := range a.VirtualMACs() {
		in = append(in, append(isFromMAC(mac), &expr.Dynset{SrcRegKey: 1, SetName: elsewhere, Operation: unix.NFT_DYNSET_OP_UPDATE}))
		out = append(out, append(isFromMAC(mac), &expr.Dynset{SrcRegKey: 1, SetName: elsewhere, Operation: dynsetDelete}))
	}
	in = append(in, rule(expr.VerdictDrop, []expr.Any{load(expr.PayloadBaseLLHeader, 0, 6), &expr.Lookup{SourceRegister: 1, SetName: elsewhere}}))
	if err := addElsewhereSet(elsewhere, netns); err != nil {
		return err
	}
	// The chain that drops must not exist without the one that ends the dropping.
	err := installPodEndRules(a, netns, backupOutSuffix, nftables.ChainHookEgress, out)
	if errors.Is(err, unix.EOPNOTSUPP) && len(a.Static.Privileges().RoutedPrefixes) == 0 {
		return nil // only a backup that forwards needs the filter
	}
	if err != nil {
		return fmt.Errorf("keep the frames for a virtual MAC address from a backup, which needs Linux 5.16: %w", err)
	}
	return installPodEndRules(a, netns, backupInSuffix, nftables.ChainHookIngress, in)
}

// addElsewhereSet creates the backup filter's set in a pod, unless it exists.
func addElsewhereSet(name string, netns *Netns) error {
	inPod, err := netns.nftablesOption()
	if err != nil {
		return err
	}
	conn, table, err := openGuardTable(inPod)
	if err != nil {
		return err
	}
	defer closeLater(conn)
	set := nftables.Set{Table: table, Name: name, KeyType: nftables.TypeEtherAddr, Dynamic: true, HasTimeout: true, Timeout: elsewhereTimeout}
	if err := errors.Join(addSet(conn, set, nil), conn.Flush()); err != nil {
		return fmt.Errorf("write nftables set %s: %w", name, err)
	}
	return nil
}

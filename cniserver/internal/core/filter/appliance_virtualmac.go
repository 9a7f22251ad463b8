// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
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

// backupFilter keeps the frames for an attachment's virtual MAC addresses from it while another member has them. Writing it
// again keeps what it has learned.
func backupFilter(a state.Attachment, l links) part {
	p := part{name: "filter for virtual MAC addresses"}
	if len(a.Static.Privileges().RoutedPrefixes) == 0 {
		p.need = optional // only a backup that forwards needs the filter
	}
	elsewhere := a.IfName + elsewhereSuffix
	var in, out [][]expr.Any
	for _, mac := range a.VirtualMACs() {
		in = append(in, append(isFromMAC(mac), &expr.Dynset{SrcRegKey: 1, SetName: elsewhere, Operation: unix.NFT_DYNSET_OP_UPDATE}))
		out = append(out, append(isFromMAC(mac), &expr.Dynset{SrcRegKey: 1, SetName: elsewhere, Operation: dynsetDelete}))
	}
	if len(in) > 0 {
		in = append(in, rule(expr.VerdictDrop, []expr.Any{load(expr.PayloadBaseLLHeader, 0, 6), &expr.Lookup{SourceRegister: 1, SetName: elsewhere}}))
		p.sets = []set{{Set: nftables.Set{Name: elsewhere, KeyType: nftables.TypeEtherAddr, Dynamic: true, HasTimeout: true, Timeout: elsewhereTimeout}}}
	}
	p.chains = slices.Concat(
		atPodEnd(a, l, backupOutSuffix, chain{hook: *nftables.ChainHookEgress, rules: out}),
		atPodEnd(a, l, backupInSuffix, chain{hook: *nftables.ChainHookIngress, rules: in}),
	)
	return p
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net"
	"slices"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// equalBytesSet is the name of the set of all pairs of two equal bytes. nftables can't compare two fields of a frame with
// each other, but it can look them up together.
const equalBytesSet = "equal-bytes"

// stationRules returns the rules that drop a DHCP message whose chaddr is not its sender's MAC address. They name no
// station, so they are in place before any is admitted. dhcpv4Rules has the other rules for DHCP messages.
func stationRules(a state.Attachment) (rules [][]expr.Any) {
	hasFurtherMACs := a.Static.Privileges().Stations > 0 || a.MayLackPortSecurity() && !a.MaySpeakForOtherClients()
	if !hasFurtherMACs || a.HasRole(podnet.RoleDHCPRelay) {
		return nil
	}
	isMessage := slices.Concat(
		matchIPv4Field(destinationPortOffset, expr.CmpOpEq, bigEndian(dhcpv4.ServerPort)...),
		hasEtherType(unix.ETH_P_IP), matchIPv4Field(0, expr.CmpOpEq, 0x45), matchIPv4Field(9, expr.CmpOpEq, unix.IPPROTO_UDP),
		matchIPv4Fragment(expr.CmpOpEq, 0), []expr.Any{load(expr.PayloadBaseNetworkHeader, fileOffset, 1)}, matchBootRequest(),
	)
	for i := range uint32(6) {
		rules = append(rules, countedDrop(drops.DHCPRelay, isMessage, []expr.Any{
			&expr.Payload{DestRegister: unix.NFT_REG32_00, Base: expr.PayloadBaseLLHeader, Offset: sourceMACOffset + i, Len: 1},
			&expr.Payload{DestRegister: unix.NFT_REG32_01, Base: expr.PayloadBaseNetworkHeader, Offset: chaddrOffset + i, Len: 1},
			&expr.Lookup{SourceRegister: unix.NFT_REG32_00, SetName: equalBytesSet, Invert: true},
		}))
	}
	return rules
}

// equalBytesSetFor returns equalBytesSet if one of the rules needs it.
func equalBytesSetFor(rules [][]expr.Any) []set {
	needsSet := func(e expr.Any) bool {
		lookup, ok := e.(*expr.Lookup)
		return ok && lookup.SetName == equalBytesSet
	}
	if !slices.ContainsFunc(slices.Concat(rules...), needsSet) {
		return nil
	}
	pairOfBytes := nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetProto)
	return []set{{Set: nftables.Set{Name: equalBytesSet, KeyType: pairOfBytes}, keys: equalBytes()}}
}

// equalBytes returns the keys of equalBytesSet.
var equalBytes = sync.OnceValue(func() (pairs [][]byte) {
	for b := range 256 {
		pairs = append(pairs, []byte{byte(b), 0, 0, 0, byte(b), 0, 0, 0}) // each field fills a register
	}
	return pairs
})

// stationSourceRules returns the rule that exempts the frames of stations from the filter on a guest's source addresses.
// The node keeps no lease for a station, and port security restricts each to the guest's addresses.
func stationSourceRules(a state.Attachment) [][]expr.Any {
	granted := a.Static.Privileges()
	if granted.Stations == 0 {
		return nil
	}
	match := []expr.Any{load(expr.PayloadBaseLLHeader, sourceMACOffset, 6), compare(expr.CmpOpNeq, a.HardwareAddr()...)}
	for _, text := range granted.VirtualMACs {
		mac, _ := net.ParseMAC(text) // it was checked when the grant was read
		match = append(match, compare(expr.CmpOpNeq, mac...))
	}
	return [][]expr.Any{rule(expr.VerdictAccept, match)}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// applianceRules returns the rules that keep an attachment within its privileges where OVN can't. They accept nothing, so
// the rules after them apply to all frames that they don't drop.
func applianceRules(a state.Attachment) [][]expr.Any {
	return slices.Concat(routedRules(a), virtualMACRules(a), stationRules(a), broadcastReplyRules(a))
}

// addressField is the place of an address in a frame.
type addressField struct {
	base   expr.PayloadBase
	offset uint32
}

var (
	arpSender      = addressField{expr.PayloadBaseNetworkHeader, arpSenderOffset}
	ipv4Source     = addressField{expr.PayloadBaseNetworkHeader, 12}
	ipv6Source     = addressField{expr.PayloadBaseNetworkHeader, 8}
	neighborTarget = addressField{expr.PayloadBaseTransportHeader, 8}
)

// routedRules returns the rules that keep a router from claiming by neighbor discovery the IPv6 addresses that it
// forwards. Port security allows that, and OVN lets neighbor discovery pass before any ACL.
func routedRules(a state.Attachment) (rules [][]expr.Any) {
	if a.IPv6 == nil || a.IsAudited() {
		return nil
	}
	grant := a.Static.Privileges()
	notRouted := append([]netip.Prefix{netip.MustParsePrefix("::/128"), netip.MustParsePrefix("fe80::/10")}, grant.OnLink...)
	for _, routed := range grant.RoutedPrefixes {
		if routed.Addr().Is6() {
			rules = append(rules,
				rule(expr.VerdictDrop, hasEtherType(unix.ETH_P_IPV6), isICMPv6(neighborAdvertisement), neighborTarget.isIn(routed, notRouted...)),
				rule(expr.VerdictDrop, hasEtherType(unix.ETH_P_IPV6), isICMPv6(neighborSolicitation), ipv6Source.isIn(routed, notRouted...)),
			)
		}
	}
	return rules
}

// forwardedIPv4Rules returns the rules that let a router's forwarded packets pass its source filter. lease is the guest's
// address, or the zero Prefix.
func forwardedIPv4Rules(a state.Attachment, lease netip.Prefix) (rules [][]expr.Any) {
	grant := a.Static.Privileges()
	onLink := append(slices.Clone(grant.OnLink), lease.Masked())
	for _, routed := range grant.RoutedPrefixes {
		if routed.Addr().Is4() {
			rules = append(rules, rule(expr.VerdictAccept, hasEtherType(unix.ETH_P_IP), ipv4Source.isIn(routed, onLink...)))
		}
	}
	return rules
}

// is returns nftables expressions that match if the field has an address.
func (f addressField) is(addr netip.Addr) []expr.Any {
	return []expr.Any{load(f.base, f.offset, uint32(addr.BitLen()/8)), compare(expr.CmpOpEq, addr.AsSlice()...)}
}

// isIn returns nftables expressions that match if the field has an address of p that is in none of the exceptions. They
// compare ranges, because a rule has no room for a mask for each of 32 subnets.
func (f addressField) isIn(p netip.Prefix, exceptions ...netip.Prefix) []expr.Any {
	match := []expr.Any{load(f.base, f.offset, uint32(p.Addr().BitLen()/8)), compareWithPrefix(expr.CmpOpEq, p)}
	for _, exception := range exceptions {
		if exception.Overlaps(p) {
			match = append(match, compareWithPrefix(expr.CmpOpNeq, exception))
		}
	}
	return match
}

// compareWithPrefix returns an nftables expression that tests whether the previously loaded address is in a prefix.
func compareWithPrefix(op expr.CmpOp, p netip.Prefix) expr.Any {
	last := p.Addr().AsSlice()
	for i, bits := range net.CIDRMask(p.Bits(), p.Addr().BitLen()) {
		last[i] |= ^bits
	}
	return &expr.Range{Op: op, Register: 1, FromData: p.Addr().AsSlice(), ToData: last}
}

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
		rules = append(rules, countedDrop(dropreason.InvalidDHCP, isFromMAC(mac), hasEtherType(unix.ETH_P_IP), match))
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
	sender, chaddr := addressField{expr.PayloadBaseLLHeader, sourceMACOffset}, addressField{expr.PayloadBaseNetworkHeader, chaddrOffset}
	for i := range uint32(6) {
		rules = append(rules, countedDrop(dropreason.DHCPRelay, isMessage, compareBytes(sender, chaddr, i, expr.CmpOpNeq)))
	}
	return rules
}

// compareBytes matches if the i-th bytes of two fields are equal, or with expr.CmpOpNeq if they differ.
func compareBytes(a, b addressField, i uint32, op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: unix.NFT_REG32_00, Base: a.base, Offset: a.offset + i, Len: 1},
		&expr.Payload{DestRegister: unix.NFT_REG32_01, Base: b.base, Offset: b.offset + i, Len: 1},
		&expr.Lookup{SourceRegister: unix.NFT_REG32_00, SetName: equalBytesSet, Invert: op == expr.CmpOpNeq},
	}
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

// A server offers a pod's address to every client with that pod's client identifier. To send such a reply by unicast,
// dnsmasq writes the client's MAC address into the ARP cache of its host, which then no longer reaches the pod. nftables
// can't find the identifier among the options. So the node asks for a broadcast reply in the client's place, which every
// site has to support anyway.

// Offsets from the start of a UDP header, and the bit of the flags' first byte that asks for a broadcast (RFC 2131, 2).
const (
	udpChecksumOffset         = 6
	flagsOffset, ciaddrOffset = 8 + 10, 8 + 12
	broadcastFlag             = 0x80
)

// broadcastReplyRules returns the rules that set the broadcast flag in the DHCP messages of an appliance's clients that
// have no address. They leave relayed messages alone, and have no verdict.
func broadcastReplyRules(a state.Attachment) [][]expr.Any {
	mayServe := a.AllowsDHCPServer()
	if a.Static.Privileges().IsEmpty() || mayServe || a.Segment().IsRouted() { // on layer2, the server answers OVN's relay
		return nil
	}
	// The write counts from the UDP header, since only then the kernel leaves an offloaded checksum alone. So the port
	// is compared there too: older kernels misplace that header at the egress hook, and must write nothing.
	lacksAddress := slices.Concat(hasEtherType(unix.ETH_P_IP), matchToDHCPServer(), []expr.Any{
		load(expr.PayloadBaseTransportHeader, 2, 2), compare(expr.CmpOpEq, bigEndian(dhcpv4.ServerPort)...),
		load(expr.PayloadBaseTransportHeader, ciaddrOffset, 4), compare(expr.CmpOpEq, 0, 0, 0, 0),
	}, matchIPv4Field(giaddrOffset, expr.CmpOpEq, 0, 0, 0, 0))
	setFlag := func(checksumToZero expr.CmpOp, update expr.PayloadCsumType) []expr.Any {
		return slices.Concat(lacksAddress, []expr.Any{
			load(expr.PayloadBaseTransportHeader, udpChecksumOffset, 2), compare(checksumToZero, 0, 0),
			&expr.Immediate{Register: 1, Data: []byte{broadcastFlag, 0}},
			&expr.Payload{
				OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: 2,
				CsumType: update, CsumOffset: udpChecksumOffset,
			},
		})
	}
	// A checksum of zero means that the datagram has none.
	return [][]expr.Any{setFlag(expr.CmpOpEq, expr.CsumTypeNone), setFlag(expr.CmpOpNeq, expr.CsumTypeInet)}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// tableName is the name of the nftables table, in the node's network namespace and in the pod's.
const tableName = "ovn-dhcp-ipam"

// A ruleset has all rules of an attachment. It names every chain that the attachment can have, and those without rules must
// not exist.
type ruleset struct{ onNode, inPod []part }

// A part has the chains that work only together. A kernel that rejects one part still gets the others.
type part struct {
	name   string
	chains []chain
	// sets and forwards are what the rules refer to. Attachments can share them, so they are never deleted.
	sets     []set
	forwards []forward
	need     need
}

// need says whether an attachment can do without a part that the kernel doesn't support.
type need int

const (
	required need = iota
	// mirrored is for a copy of the rules at the node's end of a veth pair. With the kernel's datapath, those are enough.
	mirrored
	optional
)

// A chain is attached to a hook of an interface.
type chain struct {
	name, device string
	hook         nftables.ChainHook
	priority     nftables.ChainPriority
	rules        [][]expr.Any
	// awaitsRename says that no interface has the name device yet.
	awaitsRename bool
}

// A set shares its list with the sets of other ports, so it is made and compared at no cost, however many nodes the list has.
type set struct {
	nftables.Set
	// Only one of the lists is used. Of addrs, the set has those of its KeyType.
	keys  [][]byte
	macs  []string
	addrs []netip.Addr
}

func (s set) elements() (elements []nftables.SetElement) {
	for _, key := range s.keys {
		elements = append(elements, nftables.SetElement{Key: key})
	}
	for _, text := range s.macs {
		if mac, err := podnet.ParseMAC(text); err == nil {
			elements = append(elements, nftables.SetElement{Key: mac})
		}
	}
	for _, a := range s.addrs {
		if s.hasFamilyOf(a) {
			elements = append(elements, nftables.SetElement{Key: a.AsSlice()})
		}
	}
	return elements
}

func (s set) hasFamilyOf(a netip.Addr) bool { return a.BitLen() == 8*int(s.KeyType.Bytes) }

// A forward is a chain without a hook, which sends every frame out of one of a pod's interfaces.
type forward struct {
	chain   string
	ifindex int
}

// links is what the rules need to know about a pod's interfaces.
type links struct {
	// podEnd is the present name of the attachment's interface. It is empty if the pod doesn't have it.
	podEnd string
	// siblings and guests map the IfName of a sibling to the index of its interface, and of the tap device behind that.
	siblings, guests map[string]int
	// nodeEnds maps it to the index of the node's end of its veth pair. Only a port in audit mode needs them.
	nodeEnds map[string]int
	// carriesTrunk says that the frames of tagged attachments pass the interface. Each has its own rules, and OVN drops other tags.
	carriesTrunk bool
	// corruptsForwards is the result of corruptsForwardedFrames.
	corruptsForwards bool
}

// rulesOf returns the rules that a port should have.
func rulesOf(p state.Port, l links) ruleset {
	var r ruleset
	r.addAtBothEnds(p.Attachment, l, "restrictions", "", leaseIndependentFilterRules(p.Attachment))
	if !keepsSourceFilter(p) {
		r.addAtBothEnds(p.Attachment, l, "source filter", sourceFilterSuffix, slices.Concat(guestMessageRules(p), guestSourceRules(p)))
	}
	if p.MayLackPortSecurity() && !keepsAuditGuard(p) {
		rules, sets := auditGuard(p)
		r.addAtBothEnds(p.Attachment, l, "guard of audit mode", auditGuardSuffix, rules, sets...)
	}
	if p.MayLackPortSecurity() {
		r.onNode = append(r.onNode, replyCopies(p, l))
	}
	if l.podEnd != "" {
		r.inPod = append(r.inPod, backupFilter(p.Attachment, l), steering(p, l))
	}
	return r
}

// addAtBothEnds adds rules for what an attachment sends. suffix is appended to the names of their chains.
func (r *ruleset) addAtBothEnds(a state.Attachment, l links, name, suffix string, rules [][]expr.Any, sets ...set) {
	sets = append(sets, equalBytesSetFor(rules)...)
	onNode := chain{name: a.HostIfName + suffix, device: a.HostIfName, hook: *nftables.ChainHookIngress, rules: slices.DeleteFunc(slices.Clone(rules), readsMark)}
	r.onNode = append(r.onNode, part{name: name, chains: []chain{onNode}, sets: sets})
	if l.podEnd == "" {
		return
	}
	inPod := part{name: name, sets: sets, need: required, chains: atPodEnd(a, l, suffix, chain{hook: *nftables.ChainHookEgress, rules: rules})}
	if !a.HasVF() {
		inPod.need = mirrored
	}
	r.inPod = append(r.inPod, inPod)
}

// atPodEnd returns a copy of a chain for each name that the pod's interface gets. In older kernels a chain stays with its
// device. In newer ones it stays with the name, so a chain must already exist for the name that KubeVirt will give: the
// guest must not send unfiltered frames until the daemon notices the rename. After the rename only that chain is kept,
// or each frame would pass the rules twice.
func atPodEnd(a state.Attachment, l links, suffix string, c chain) []chain {
	if l.carriesTrunk && len(c.rules) > 0 {
		c.rules = slices.Concat([][]expr.Any{rule(expr.VerdictAccept, hasEtherType(unix.ETH_P_8021Q))}, c.rules)
	}
	first := c
	first.name = a.IfName + suffix
	first.device = l.podEnd
	laterName := podif.PodEndNames(a)[0]
	if laterName == a.IfName {
		return []chain{first}
	}
	later := c
	later.name = laterName + suffix
	later.device = laterName
	later.awaitsRename = l.podEnd != laterName
	if !later.awaitsRename {
		first.rules = nil
	}
	return []chain{first, later}
}

// leaseIndependentFilterRules returns the nftables rules of an attachment that don't depend on its lease.
func leaseIndependentFilterRules(a state.Attachment) [][]expr.Any {
	return slices.Concat(ordinaryTrafficRules(a), restrictionRules(a))
}

// restrictionRules returns the rules that drop, limit or change what an attachment sends.
func restrictionRules(a state.Attachment) [][]expr.Any {
	rules := slices.Concat(rateLimitRules(a), applianceRules(a), transportHeaderRules(a))
	if !a.MaySendIPv6() {
		return rules
	}
	return slices.Concat(ipv6Rules(a), rules)
}

// ordinaryTrafficRules returns the rules that accept TCP, and UDP that isn't DHCP, so that most frames skip
// restrictionRules. They must accept nothing that those would drop, count or change.
//
// Each rule begins with the protocol in the IP header. The kernel loads up to four aligned bytes of that header without a
// function call, so the rule costs other frames little.
func ordinaryTrafficRules(a state.Attachment) [][]expr.Any {
	rules := [][]expr.Any{
		rule(expr.VerdictAccept, isIPv4With(unix.IPPROTO_TCP)),
		rule(expr.VerdictAccept, isIPv4With(unix.IPPROTO_UDP), isWholeWithoutOptions(),
			isNotToPorts(destinationPortOffset, dhcpv4.ServerPort, dhcpv4.ClientPort)),
	}
	if !a.MaySendIPv6() {
		return rules
	}
	const ipv6DestinationPortOffset = 40 + 2
	return append(rules,
		rule(expr.VerdictAccept, isIPv6With(unix.IPPROTO_TCP)),
		rule(expr.VerdictAccept, isIPv6With(unix.IPPROTO_UDP),
			isNotToPorts(ipv6DestinationPortOffset, dhcpv6.DefaultServerPort, dhcpv6.DefaultClientPort)),
	)
}

// isIPv4With matches the IPv4 packets of a protocol.
func isIPv4With(protocol byte) []expr.Any {
	return slices.Concat(matchIPv4Field(9, expr.CmpOpEq, protocol), hasEtherType(unix.ETH_P_IP))
}

// isIPv6With matches the IPv6 packets of a protocol that have no extension header, and that the kernel has parsed as IPv6.
func isIPv6With(protocol byte) []expr.Any {
	return slices.Concat([]expr.Any{
		load(expr.PayloadBaseNetworkHeader, 6, 1), compare(expr.CmpOpEq, protocol),
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1}, compare(expr.CmpOpEq, bigEndian(unix.ETH_P_IPV6)...),
		load(expr.PayloadBaseTransportHeader, 0, 4), // a rule ends here if the kernel has found no such header
	}, hasEtherType(unix.ETH_P_IPV6))
}

// isNotToPorts matches if the port at an offset from the IP header is neither a server's nor a client's.
func isNotToPorts(offset uint32, server, client uint16) []expr.Any {
	return []expr.Any{
		load(expr.PayloadBaseNetworkHeader, offset, 2), compare(expr.CmpOpNeq, bigEndian(server)...), compare(expr.CmpOpNeq, bigEndian(client)...),
	}
}

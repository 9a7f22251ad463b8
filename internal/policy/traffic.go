// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
)

type traffic struct {
	// any is set if the rule names no peer.
	any    bool
	peers  []peer
	blocks []netip.Prefix
	l4     []l4
	// named lists the ports that are given by name. They are not in l4.
	named []namedport.Key
}

// peer is a selector of pods, and its place among all peers of its rule.
type peer struct {
	*Selector
	index int
}

func allTraffic() traffic {
	return traffic{any: true, l4: []l4{{protocol: anyProtocol}}}
}

// traffic converts the peers and ports of a rule. peersField is the name of the field with the peers, and
// namespace the object's.
func (v *validator) traffic(at *field.Path, peersField string, peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort, namespace string) traffic {
	t := allTraffic()
	t.any = len(peers) == 0
	for i, spec := range peers {
		at := at.Child(peersField).Index(i)
		selects := spec.PodSelector != nil || spec.NamespaceSelector != nil
		switch {
		case spec.IPBlock != nil && selects:
			v.note(at, setFields(&spec), "ipBlock can't be combined with podSelector or namespaceSelector")
		case spec.IPBlock != nil:
			t.blocks = append(t.blocks, v.block(at.Child("ipBlock"), spec.IPBlock)...)
		case selects:
			t.peers = append(t.peers, peer{v.peerSelector(at, spec, namespace), i})
		default:
			v.note(at, setFields(&spec), "needs podSelector, namespaceSelector or ipBlock")
		}
	}
	if len(ports) > 0 {
		t.l4, t.named = v.ports(at.Child("ports"), ports)
		v.count(at.Child("ports"), len(t.named)*t.peersWeight()) // each name has rows of its own for the peers
	}
	slices.SortFunc(t.blocks, netip.Prefix.Compare)
	t.blocks = slices.Compact(t.blocks)
	return t
}

// peersWeight returns how many elements a copy of the peers counts as.
func (t traffic) peersWeight() int {
	weight := len(t.blocks)
	for _, p := range t.peers {
		weight += p.weight()
	}
	return weight
}

// peerSelector converts a peer that selects pods.
func (v *validator) peerSelector(at *field.Path, spec networkingv1.NetworkPolicyPeer, namespace string) *Selector {
	pods := everything()
	if spec.PodSelector != nil {
		pods = v.labels(at.Child("podSelector"), *spec.PodSelector)
	}
	if spec.NamespaceSelector == nil {
		return &Selector{namespace: namespace, pods: pods}
	}
	namespaces := v.labels(at.Child("namespaceSelector"), *spec.NamespaceSelector)
	return &Selector{namespaces: &namespaces, pods: pods}
}

// sets returns the address sets of the peers, sorted by name. Equal selectors share their sets, across all policies.
func (t traffic) sets(n Network) []Set {
	var sets []Set
	for _, peer := range t.peers {
		sets = append(sets, n.sets(peer.Selector, ownerSelector, id{idName, peer.Key()})...)
	}
	return distinct(sets)
}

func references(sets []Set) addresses {
	out := addresses{}
	for _, s := range sets {
		out[s.family] = append(out[s.family], "$"+s.Row.Name)
	}
	return out
}

// addBlocks adds the blocks whose version of IP the network has.
func (t traffic) addBlocks(n Network, to addresses) addresses {
	for _, b := range t.blocks {
		if f := familyOf(b.Addr()); slices.Contains(n.families(), f) {
			to[f] = append(to[f], b.String())
		}
	}
	return to
}

// protocols returns a match for packets of any of the rule's protocols and ports, or "" for all packets.
func (t traffic) protocols() string {
	var terms []string
	for _, l := range t.l4 {
		terms = append(terms, l.match(destination))
	}
	if len(terms) == 1 {
		return terms[0]
	}
	return "((" + strings.Join(terms, ") || (") + "))"
}

// block returns prefixes that cover an IPBlock without its exceptions. The exceptions
// never go into a match: OVN expands a negated prefix into one term for each bit, and multiplies
// the terms of several. So a few exceptions could cost any number of flows.
func (v *validator) block(at *field.Path, spec *networkingv1.IPBlock) []netip.Prefix {
	if spec.CIDR == "" {
		v.note(at, setFields(spec), "needs cidr")
		return nil
	}
	before := v.errors()
	cidr := v.prefix(at.Child("cidr"), spec.CIDR)
	var except []netip.Prefix
	for i, text := range spec.Except {
		except = append(except, v.prefix(at.Child("except").Index(i), text))
	}
	if v.errors() > before || v.elements > limit.PolicyElements {
		return nil
	}
	for i, e := range except {
		if e.Bits() <= cidr.Bits() || !cidr.Contains(e.Addr()) {
			v.note(at.Child("except").Index(i), e.String(), fmt.Sprintf("must be a smaller block within %s", cidr))
			return nil
		}
	}
	out := cut(cidr, except)
	v.count(at, len(out))
	return out
}

func (v *validator) prefix(at *field.Path, s string) netip.Prefix {
	p, err := netip.ParsePrefix(s)
	if err != nil || p.Addr().Is4In6() {
		v.note(at, s, "must be an address block such as 192.0.2.0/24 or 2001:db8::/32")
		return netip.Prefix{}
	}
	return p.Masked()
}

// cut returns prefixes that cover p without parts. It halves p until each piece is free of parts, or inside one.
// One part can make 128 pieces, so it stops as soon as it has more than limit.PolicyElements.
func cut(p netip.Prefix, parts []netip.Prefix) []netip.Prefix { return appendPieces(nil, p, parts) }

func appendPieces(pieces []netip.Prefix, p netip.Prefix, parts []netip.Prefix) []netip.Prefix {
	if len(pieces) > limit.PolicyElements {
		return pieces
	}
	parts = slices.DeleteFunc(slices.Clone(parts), func(part netip.Prefix) bool { return !part.Overlaps(p) })
	if len(parts) == 0 {
		return append(pieces, p)
	}
	if slices.ContainsFunc(parts, func(part netip.Prefix) bool { return part.Bits() <= p.Bits() }) {
		return pieces
	}
	half := p.Addr().AsSlice()
	half[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	second, _ := netip.AddrFromSlice(half) // can't fail: half has the length of an address
	pieces = appendPieces(pieces, netip.PrefixFrom(p.Addr(), p.Bits()+1), parts)
	return appendPieces(pieces, netip.PrefixFrom(second, p.Bits()+1), parts)
}

// l4 is a protocol and some of its ports.
type l4 struct {
	// protocol is OVN's name of the protocol, or "None" for any.
	protocol string
	ports    []portRange // sorted; nil if protocol is "None"
}

// anyProtocol is OVN-Kubernetes' name for any protocol.
const anyProtocol = "None"

var protocols = map[corev1.Protocol]string{"TCP": "tcp", "UDP": "udp", "SCTP": "sctp"}

// ports returns one l4 for each protocol in a list of ports, and the ports that are given by name.
func (v *validator) ports(at *field.Path, specs []networkingv1.NetworkPolicyPort) ([]l4, []namedport.Key) {
	var named []namedport.Key
	byProtocol := map[string][]portRange{}
	for i, spec := range specs {
		if isNamed(spec) {
			named = append(named, v.namedPort(at.Index(i), spec))
			continue
		}
		protocol, ports := v.port(at.Index(i), spec)
		byProtocol[protocol] = append(byProtocol[protocol], ports)
	}
	var out []l4
	for protocol, ports := range byProtocol {
		slices.SortFunc(ports, func(a, b portRange) int { return cmp.Or(a.first-b.first, a.last-b.last) })
		out = append(out, l4{protocol, slices.Compact(ports)})
	}
	slices.SortFunc(out, func(a, b l4) int { return strings.Compare(a.protocol, b.protocol) })
	slices.SortFunc(named, func(a, b namedport.Key) int { return strings.Compare(portID(a), portID(b)) })
	return out, slices.Compact(named)
}

func isNamed(spec networkingv1.NetworkPolicyPort) bool {
	return spec.Port != nil && spec.Port.Type == intstr.String
}

func (v *validator) namedPort(at *field.Path, spec networkingv1.NetworkPolicyPort) namedport.Key {
	name := spec.Port.StrVal
	if problems := validation.IsValidPortName(name); len(problems) > 0 {
		v.note(at.Child("port"), name, "must be a number without quotes, or a name, which "+problems[0])
	}
	if spec.EndPort != nil {
		v.note(at.Child("port"), name, "must be a number if endPort is set")
	}
	return namedport.Key{Protocol: v.protocol(at, spec), Name: name}
}

func (v *validator) protocol(at *field.Path, spec networkingv1.NetworkPolicyPort) corev1.Protocol {
	protocol := ptr.Deref(spec.Protocol, corev1.ProtocolTCP)
	if protocols[protocol] == "" {
		v.note(at.Child("protocol"), string(protocol), "must be TCP, UDP or SCTP")
	}
	return protocol
}

// portRange has the ports from first to last. If first is 0, it has all ports.
type portRange struct{ first, last int }

func (v *validator) port(at *field.Path, spec networkingv1.NetworkPolicyPort) (protocol string, ports portRange) {
	protocol = protocols[v.protocol(at, spec)]
	if spec.Port != nil {
		ports.first = inRange(v, at.Child("port"), &spec.Port.IntVal, 1, 65535)
	}
	ports.last = inRange(v, at.Child("endPort"), spec.EndPort, 1, 65535)
	if ports.last != 0 && ports.last < ports.first {
		v.note(at.Child("endPort"), ports.last, fmt.Sprintf("must not be less than port, %d", ports.first))
	}
	if ports.last != 0 && spec.Port == nil {
		v.note(at.Child("endPort"), ports.last, "needs port")
	}
	ports.last = max(ports.first, ports.last)
	return protocol, ports
}

// match returns a match for packets that have one of the ports at an end, source or destination. It is "" for any protocol.
func (l l4) match(end string) string {
	if l.protocol == anyProtocol {
		return ""
	}
	port := l.protocol + "." + end
	var single, terms []string
	for _, p := range l.ports {
		switch {
		case p.first == 0:
			return l.protocol
		case p.first == p.last:
			single = append(single, fmt.Sprint(p.first))
		default:
			terms = append(terms, fmt.Sprintf("%d<=%s<=%d", p.first, port, p.last))
		}
	}
	switch len(single) {
	case 0:
	case 1:
		terms = append([]string{port + "==" + single[0]}, terms...)
	default:
		terms = append([]string{port + "=={" + strings.Join(single, ",") + "}"}, terms...)
	}
	return and(l.protocol, either(terms))
}

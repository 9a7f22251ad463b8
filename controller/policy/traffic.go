// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"net/netip"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

type traffic struct {
	// any is set if the rule names no peer.
	any    bool
	peers  []peer
	blocks []netip.Prefix
	l4     []l4
}

// peer is a selector of pods, and its place among all peers of its rule.
type peer struct {
	*Selector
	index int
}

func allTraffic() traffic {
	return traffic{any: true, l4: []l4{{protocol: anyProtocol}}}
}

// traffic reads the ports and peers of a rule. peers is the name of the field with the peers, and
// namespace the object's.
func (r *reader) traffic(at *field.Path, v any, peers, namespace string) traffic {
	t := allTraffic()
	r.fields(at, v, []child{
		{peers, func(at *field.Path, v any) {
			index := 0
			r.list(at, v, func(at *field.Path, v any) {
				t.any = false
				r.peer(at, v, namespace, index, &t)
				index++
			})
		}},
		{"ports", func(at *field.Path, v any) {
			if ports := r.ports(at, v); len(ports) > 0 {
				t.l4 = ports
			}
		}},
	})
	slices.SortFunc(t.blocks, netip.Prefix.Compare)
	t.blocks = slices.Compact(t.blocks)
	return t
}

// peer reads a NetworkPolicyPeer.
func (r *reader) peer(at *field.Path, v any, namespace string, index int, into *traffic) {
	var byPod, byNamespace, byAddress bool
	s := &Selector{pods: everything()}
	r.fields(at, v, []child{
		{"podSelector", func(at *field.Path, v any) {
			byPod, s.pods = true, r.labels(at, v)
		}},
		{"namespaceSelector", func(at *field.Path, v any) {
			selector := r.labels(at, v)
			byNamespace, s.namespaces = true, &selector
		}},
		{"ipBlock", func(at *field.Path, v any) {
			byAddress = true
			into.blocks = append(into.blocks, r.block(at, v)...)
		}},
	})
	switch {
	case byAddress && (byPod || byNamespace):
		r.note(at, v, "ipBlock can't be combined with podSelector or namespaceSelector")
	case byAddress:
	case !byPod && !byNamespace:
		r.note(at, v, "needs podSelector, namespaceSelector or ipBlock")
	default:
		if !byNamespace {
			s.namespace = namespace
		}
		into.peers = append(into.peers, peer{s, index})
	}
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
		terms = append(terms, l.match)
	}
	if len(terms) == 1 {
		return terms[0]
	}
	return "((" + strings.Join(terms, ") || (") + "))"
}

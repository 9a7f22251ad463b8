// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// containedMerge is mergeNetwork, in which the grants that make it panic are void. If it panics whatever the grants are,
// the network keeps its ranges.
func (s *Ranges) containedMerge(network string) (change ListChange) {
	oldestFirst := func() (names []string) {
		for _, g := range slices.SortedFunc(maps.Values(s.grantsByNetwork[network]), (*networkGrant).compareAge) {
			names = append(names, g.name)
		}
		return names
	}
	t := derivation.Task{Work: derivation.WorkMerge, Subject: "ranges of " + network}
	attempts := 0
	err := s.failures.Catcher.Share(t.Work, t.Subject, oldestFirst, func(blamed map[string]error) {
		attempts++
		if attempts > 1 {
			delete(s.verdicts, network) // they may be incomplete
			s.markAllDue(network)
		}
		s.blamed = blamed
		change = s.mergeNetwork(network)
	})
	s.failures.Record(t, func() []object.Ref { return s.objectsOf(network) }, err)
	if attempts == 1 {
		return change
	}
	s.markAllDue(network) // The next change on the network gives the blamed grants another try.
	if err != nil {
		delete(s.verdicts, network)
		s.lists.addFailure(network, staticrange.Item{Origin: "the " + t.Subject, Network: network}.Voided(err)) // so that no adopted address is released
	}
	return ListChange{isGeneral: true}
}

// objectsOf returns the objects that give a network its ranges.
func (s *Ranges) objectsOf(network string) (all []object.Ref) {
	for name := range s.grantsByNetwork[network] {
		all = append(all, object.Ref{Kind: object.KindGrant, Name: name})
	}
	if len(s.annotated.Peek(network).items) > 0 {
		all = append(all, clusterNetworkOf(network))
	}
	return all
}

// standInGrant returns a void grant. The ranges of last, which may be nil, stay closed to guests that choose their address.
func standInGrant(from *unstructured.Unstructured, last *networkGrant, bug error) *networkGrant {
	bare := &unstructured.Unstructured{Object: maps.Clone(from.Object)}
	network, _, _ := unstructured.NestedFieldNoCopy(from.Object, "spec", "network")
	bare.Object["spec"] = map[string]any{"network": network}
	g := parseGrant(from.GetName(), bare)
	if last != nil && last.Network == g.Network {
		g.Ranges = last.Ranges
	}
	return g.voided(bug)
}

// voided returns a copy of a grant that is void because of a bug.
func (g networkGrant) voided(bug error) *networkGrant {
	g.Item = g.Voided(bug)
	g.Selector = nil
	return &g
}

// standInAnnotation returns the ranges of a ClusterUserDefinedNetwork whose annotation can't be read. The last readable
// ranges stay closed to guests that choose their address.
func standInAnnotation(name string, last annotatedRanges, bug error) annotatedRanges {
	it := staticrange.Item{Origin: object.KindClusterNetwork + " " + name, Network: podnet.ClusterNetworkName(name)}
	for _, earlier := range last.items {
		it.Ranges = append(it.Ranges, earlier.Ranges...)
	}
	return annotatedRanges{items: []staticrange.Item{it.Voided(bug)}, err: bug}
}

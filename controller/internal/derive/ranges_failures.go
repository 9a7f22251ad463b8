// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// containedMerge is mergeNetwork, in which the grants that make it panic are void. If it panics whatever the grants are,
// the network keeps its ranges.
func (s *staticRanges) containedMerge(network string) (change listChange) {
	oldestFirst := func() (names []string) {
		for _, g := range slices.SortedFunc(maps.Values(s.grantsByNetwork[network]), (*networkGrant).compareAge) {
			names = append(names, g.name)
		}
		return names
	}
	t := task{workMerge, "ranges of " + network}
	attempts := 0
	err := s.failures.catcher.Share(t.work, t.subject, oldestFirst, func(blamed map[string]error) {
		attempts++
		if attempts > 1 {
			delete(s.verdicts, network) // they may be incomplete
			s.markAllDue(network)
		}
		s.blamed = blamed
		change = s.mergeNetwork(network)
	})
	s.failures.record(t, func() []object.Ref { return s.objectsOf(network) }, err)
	if attempts == 1 {
		return change
	}
	s.markAllDue(network) // The next change on the network gives the blamed grants another try.
	if err != nil {
		delete(s.verdicts, network)
		s.lists.addFailure(network, staticrange.Item{Origin: "the " + t.subject, Network: network}.Voided(err)) // so that no adopted address is released
	}
	return listChange{isGeneral: true}
}

// objectsOf returns the objects that give a network its ranges.
func (s *staticRanges) objectsOf(network string) (all []object.Ref) {
	for name := range s.grantsByNetwork[network] {
		all = append(all, object.Ref{Kind: object.KindGrant, Name: name})
	}
	if len(s.annotated.Peek(network).items) > 0 {
		all = append(all, object.Ref{Kind: object.KindClusterNetwork, Name: strings.TrimPrefix(network, podnet.ClusterNetworkName(""))})
	}
	return all
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// sharedAddressSet is the address set of a selector on a network, together with the number of policies and QoS that use
// it.
type sharedAddressSet struct {
	policy.Set
	users int
	// local means that the set holds only the addresses of this zone's ports.
	local bool
}

// selects reports whether a pod's addresses may belong to the set.
func (s *sharedAddressSet) selects(p *input.Pod, ports *namedport.Index, namespaceLabels map[string]string) bool {
	if s.IsTemplate() {
		if _, ok := ports.Number(s.Port); !ok {
			return false
		}
	}
	return s.Selector.Matches(p.Namespace, namespaceLabels, p.Labels)
}

// addAddressSetUsers adds a user of a set if n is 1, and removes one if n is -1. The set exists while it has users.
// The set of a QoS keeps its name when its selector changes.
func (ps *Policies) addAddressSetUsers(network string, s policy.Set, local bool, n int, changed changedSelectors) {
	name := s.Row.Name
	shared := ps.sets.Peek(name)
	if n > 0 && (shared == nil || shared.Selector.Key() != s.Selector.Key()) {
		users := 0
		if shared != nil {
			users = shared.users
			ps.unindexAddressSet(network, shared, changed)
		}
		shared = &sharedAddressSet{s, users, local}
		ps.sets.Set(name, shared, true)
		ps.derivations.Begin(rowgroup.AddressSet(network, name))
		collections.Put(ps.setsByPods, selectablePods(network, s.Selector), name, shared)
		changed.add(network, s.Selector)
	}
	shared.users += n
	if shared.users == 0 {
		ps.sets.Set(name, nil, false)
		ps.unindexAddressSet(network, shared, changed)
	}
}

// unindexAddressSet removes an address set from setsByPods.
func (ps *Policies) unindexAddressSet(network string, shared *sharedAddressSet, changed changedSelectors) {
	collections.Delete(ps.setsByPods, selectablePods(network, shared.Selector), shared.Row.Name)
	changed.add(network, shared.Selector)
}

// DesiredAddressSet returns the row of a selector, or one for each number that a named port has.
func (ps *Policies) DesiredAddressSet(k rowgroup.Key) derived.Outcome {
	shared := ps.sets.Get(k.Name())
	if shared == nil {
		return derived.Outcome{}
	}
	if !shared.IsTemplate() {
		return derived.Outcome{Rows: nbdb.Rows{AddressSets: []nbdb.AddressSet{shared.Row}}}
	}
	if !ps.resolving.Has(shared.Row.Name) {
		return derived.Outcome{}
	}
	var out derived.Outcome
	for _, number := range ps.numbersOf(shared.Row.Name) {
		out.Rows.AddressSets = append(out.Rows.AddressSets, shared.ForNumber(number))
	}
	return out
}

// unknownAddressesListName returns the name of a member list that no database row uses. It lists the pods that an
// address set selects, but whose addresses are not known.
func unknownAddressesListName(set string) string { return "missing from " + set }

// IncompleteAddressSetProblems returns a problem if the rules of a policy or QoS select pods whose addresses are not
// known. The message names no pod, because the pod may be in another namespace.
func (ps *Policies) IncompleteAddressSetProblems(k rowgroup.Key) []problem.Problem {
	for _, s := range ps.compiled.Get(k).addressSets() {
		if ps.members.HasMembers(unknownAddressesListName(s.Row.Name)) {
			return []problem.Problem{problem.New(k.PolicyObject(), podevent.InvalidAnnotation, fmt.Sprintf(
				"its rules select pods that were attached to network %q without IPAM: no rule matches their addresses until these pods are created again", k.Network()))}

		}
	}
	return nil
}

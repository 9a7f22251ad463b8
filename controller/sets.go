// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// sharedSet is the address set of a selector on a network, and the number of its users.
type sharedSet struct {
	policy.Set
	users int
}

// countUser adds a user of a set if n is 1, and removes one if n is -1. The set exists while it has users. The set of a
// QoS keeps its name when its selector changes.
func (ps *policyObjects) countUser(network string, s policy.Set, n int) {
	name := s.Row.Name
	shared := ps.sets.peek(name)
	if n > 0 && (shared == nil || shared.Selector.Key() != s.Selector.Key()) {
		users := 0
		if shared != nil {
			users = shared.users
			ps.unlist(network, shared)
		}
		shared = &sharedSet{s, users}
		ps.sets.set(name, shared, true)
		ps.derivations.begin(setKey(network, name))
		pods := podsOf(network, s.Selector)
		put(ps.setsAt, pods, name, shared)
		ps.at.changedFor(pods.locality, ps.selects(s.Selector))
	}
	if shared.users += n; shared.users == 0 {
		ps.sets.set(name, nil, false)
		ps.unlist(network, shared)
	}
}

// unlist has pods no longer look at a set.
func (ps *policyObjects) unlist(network string, shared *sharedSet) {
	pods := podsOf(network, shared.Selector)
	drop(ps.setsAt, pods, shared.Row.Name)
	ps.at.changedFor(pods.locality, ps.selects(shared.Selector))
}

func (ps *policyObjects) desiredSet(k key) outcome {
	shared := ps.sets.get(k.name)
	if shared == nil {
		return outcome{}
	}
	return outcome{rows: nbdb.Rows{AddressSets: []nbdb.AddressSet{shared.Row}}}
}

// missingFrom names the membership of the pods that an address set selects, but whose addresses are
// not known. No row has this name.
func missingFrom(set string) string { return "missing from " + set }

// incompleteSets returns a problem if the rules of a policy or QoS miss pods that they select. It
// names no pod, since that may be of another namespace.
func (ps *policyObjects) incompleteSets(k key) []problem {
	for _, s := range ps.compiled.get(k).compiled.Sets {
		if ps.members.has(missingFrom(s.Row.Name)) {
			return []problem{{k.policyObject(), ReasonInvalidAnnotation, fmt.Sprintf(
				"its rules select pods that were attached to network %q without IPAM: no rule matches their addresses until these pods are created again", k.network)}}
		}
	}
	return nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// Query says for each rule of a direction whether it allows a connection of a pod that the policy selects. It asks the
// address sets, blocks and ports that Compile writes into the ACLs. An invalid policy has no rules.
//
// It serves the command "trace --to", and its types are internal to this module.
func (p *Policy) Query(d Direction, c policyquery.Connection) (matches []policyquery.Match) {
	for _, r := range p.rulesOn(Network{IPv6: true}, "") {
		if r.direction == d {
			matches = append(matches, r.query(c))
		}
	}
	return matches
}

func (r rule) query(c policyquery.Connection) policyquery.Match {
	hasPort := slices.ContainsFunc(r.l4, func(l l4) bool { return l.contains(c.Service) })
	if r.direction == Ingress {
		own := c.OwnPorts.Index()
		hasPort = hasPort || slices.ContainsFunc(r.named, func(port namedport.Key) bool { return declares(own, port, c.Service) })
	}
	if hasPort {
		return r.queryPeer(c)
	}
	match := policyquery.No
	for _, port := range r.named {
		if r.direction == Egress && port.Protocol == c.Protocol {
			match = max(match, querySets(namedRule{rule: r, port: port}.destinationSets(), c))
		}
	}
	return match
}

func (l l4) contains(s policyquery.Service) bool {
	if l.protocol == anyProtocol {
		return true
	}
	hasPort := func(r portRange) bool { return r.first == 0 || r.first <= s.Port && s.Port <= r.last }
	return l.protocol == protocols[s.Protocol] && slices.ContainsFunc(l.ports, hasPort)
}

// declares reports whether a named port stands for a service in a pod with these ports.
func declares(ports *namedport.Index, port namedport.Key, s policyquery.Service) bool {
	number, ok := ports.Number(port)
	return ok && port.Protocol == s.Protocol && number == s.Port
}

func (r rule) queryPeer(c policyquery.Connection) policyquery.Match {
	switch {
	case r.any, slices.ContainsFunc(r.blocks, func(block netip.Prefix) bool { return block.Contains(c.Peer) }):
		return policyquery.Yes
	case len(r.blocks) > 0 && !c.Peer.IsValid():
		return policyquery.Maybe
	}
	return querySets(r.sets(r.network), c)
}

// querySets says whether the peer's address is in one of the sets. Of a template, only the copy for the connection's port counts.
func querySets(sets []Set, c policyquery.Connection) (match policyquery.Match) {
	for _, set := range sets {
		if c.Peer.IsValid() && !set.Holds(c.Peer.String()) {
			continue
		}
		if c.MayHaveUnseenOwner && !slices.Contains(c.Searched, set.Selector.Namespace()) {
			match = max(match, policyquery.Maybe)
		}
		for _, pod := range c.Owners {
			if !set.IsTemplate() || declares(pod.Ports.Index(), set.Port, c.Service) {
				match = max(match, min(pod.OnNetwork, set.Selector.Query(pod)))
			}
		}
	}
	return match
}

// Query is Matches for a pod of which some labels, or those of its namespace, may be unknown. The label with the namespace's
// name is always known.
//
// It serves the commands, and its types are internal to this module.
func (s *Selector) Query(pod policyquery.Pod) policyquery.Match {
	return min(s.queryNamespace(pod), s.queryLabels(pod))
}

func (s *Selector) queryLabels(pod policyquery.Pod) policyquery.Match {
	requirements, isSelectable := s.pods.selector.Requirements()
	match := policyquery.If(isSelectable)
	for _, r := range requirements {
		if pod.IsUnknownLabel != nil && pod.IsUnknownLabel(r.Key()) {
			match = min(match, policyquery.Maybe)
			continue
		}
		match = min(match, policyquery.If(r.Matches(labels.Set(pod.Labels))))
	}
	return match
}

func (s *Selector) queryNamespace(pod policyquery.Pod) policyquery.Match {
	switch {
	case s.namespaces == nil:
		return policyquery.If(pod.Namespace == s.namespace)
	case pod.NamespaceLabels != nil:
		return policyquery.If(s.namespaces.matches(pod.NamespaceLabels))
	}
	match := policyquery.Yes
	requirements, _ := s.namespaces.selector.Requirements()
	for _, r := range requirements {
		if r.Key() != corev1.LabelMetadataName {
			match = min(match, policyquery.Maybe)
			continue
		}
		match = min(match, policyquery.If(r.Matches(labels.Set{corev1.LabelMetadataName: pod.Namespace})))
	}
	return match
}

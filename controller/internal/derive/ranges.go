// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// staticRanges holds the addresses that a cluster administrator has set aside for static use on each network. A NAD
// can't change them.
type staticRanges struct {
	failures *failures
	objects  *sourceObjects
	networks *networks

	configured []staticrange.Item                // in the installation's settings
	annotated  *factMap[string, annotatedRanges] // by network

	grants          map[string]*networkGrant // by name
	grantsByNetwork map[string]map[string]*networkGrant
	nadsByNetwork   map[string]map[string]bool
	verdicts        map[string][]*grantVerdict // by network, the oldest grant first
	// due holds the grants whose verdicts are out of date, by network and name, as they were when they became due.
	due map[string]map[string]*networkGrant
	// selected holds the namespaces that match a selector, by the name of its grant.
	selected map[string]map[string]bool
	// misplaced holds the grants whose network is unknown, by the name that they give it. They may be meant for any other.
	misplaced *factMap[string, []staticrange.Item]
	// misspelled holds the grants that may be meant for other namespaces than they name, by network.
	misspelled *factMap[string, []misspelledItem]
	// forbidden holds the kinds of object that the controller may not list. They may open any address to adoption.
	forbidden *factMap[string, bool]

	// lists holds what all items add up to, by network. changed holds the networks for which that is out of date.
	lists   *rangeLists
	changed map[string]bool
	// blamed holds the grants that make the running merge panic, by name.
	blamed map[string]error
}

func newStaticRanges(st *State, configured []staticrange.Item) *staticRanges {
	s := &staticRanges{
		failures:        st.failures,
		objects:         st.objects,
		networks:        st.networks,
		configured:      configured,
		annotated:       facts.NewMap[string, annotatedRanges](st.derivations, deepEqual),
		grants:          map[string]*networkGrant{},
		grantsByNetwork: map[string]map[string]*networkGrant{},
		nadsByNetwork:   map[string]map[string]bool{},
		verdicts:        map[string][]*grantVerdict{},
		due:             map[string]map[string]*networkGrant{},
		selected:        map[string]map[string]bool{},
		misplaced:       facts.NewMap[string, []staticrange.Item](st.derivations, deepEqual),
		misspelled:      facts.NewMap[string, []misspelledItem](st.derivations, deepEqual),
		forbidden:       facts.NewMap[string, bool](st.derivations, deepEqual),
		lists:           newRangeLists(st.derivations),
		changed:         map[string]bool{},
	}
	for _, it := range configured {
		s.changed[it.Network] = true
	}
	return s
}

// forNetwork returns all ranges of a network. Any changed item makes the running derivation due, so a port should ask
// forNamespace or forAddress where it can. The caller must not keep or change the result of any of the three.
func (s *staticRanges) forNetwork(network string) staticrange.Ranges {
	return s.lists.whole.Get(network).Ranges
}

// forNamespace returns a network's ranges, for questions about what one namespace may have.
func (s *staticRanges) forNamespace(network, namespace string) staticrange.Ranges {
	return s.lists.forNamespace(network, namespace).Ranges
}

// forAddress returns a network's ranges, for questions about those that contain an address.
func (s *staticRanges) forAddress(network string, a netip.Addr) staticrange.Ranges {
	return s.lists.forAddress(network, a)
}

func (s *staticRanges) outline(network string) staticrange.Outline {
	return s.lists.outlines.Get(network)
}

// needsRecords reports whether guests may have adopted addresses on a network.
func (s *staticRanges) needsRecords(network string) bool { return s.outline(network).NeedsRecords }

// grantRequest returns the permission to use the static addresses and privileges that a pod requests, or an error that says why the
// network's ranges don't allow them.
func (s *staticRanges) grantRequest(network, namespace string, request *podnet.Static) (*podnet.Grant, error) {
	grant, err := grantFrom(s.lists.forNamespace(network, namespace), network, namespace, request)
	if err == nil {
		return grant, nil
	}
	if mistake := s.likelyMistake(network, namespace, request.All()); mistake != nil {
		return nil, fmt.Errorf("%w; this may be the cause: %w", err, mistake)
	}
	if proposal, ok := s.lists.whole.Get(network).Propose(network, namespace, request); ok {
		return nil, fmt.Errorf("%w; %s", err, proposal.Advice())
	}
	return nil, err
}

func grantFrom(list staticrange.List, network, namespace string, request *podnet.Static) (*podnet.Grant, error) {
	if len(list.Ranges) == 0 && len(request.All()) > 0 {
		return nil, fmt.Errorf("network %q has no static ranges: a cluster administrator can grant them with a NetworkGrant (docs/guides/static-addresses.md)", network)
	}
	grant, err := list.Ranges.Grant(namespace, request)
	if err != nil || request == nil || request.Appliance == nil {
		return grant, err
	}
	grant.Appliance, err = list.Appliances.Grant(namespace, request, list.Ranges)
	return grant, err
}

// onSegment returns the ranges of a network, followed by those of the other networks on its segment.
func (s *staticRanges) onSegment(network string) staticrange.Ranges {
	ranges := slices.Clip(s.forNetwork(network))
	for _, other := range s.networks.neighbors.Get(network) {
		ranges = append(ranges, s.forNetwork(other)...)
	}
	return ranges
}

// isReservedOnSegment reports whether an address is in any of the ranges that onSegment returns.
func (s *staticRanges) isReservedOnSegment(network string, a netip.Addr) bool {
	reserves := func(network string) bool { return s.forAddress(network, a).Contains(a) }
	return reserves(network) || slices.ContainsFunc(s.networks.neighbors.Get(network), reserves)
}

// mayBeOpen reports whether an address is open to adoption, or may be meant to be by a void item.
func (s *staticRanges) mayBeOpen(network string, a netip.Addr) bool {
	return s.isOpen(network, a) || s.mistakeAt(network, a) != nil
}

// isOpenOnSegment reports whether any network on a network's segment may let guests adopt an address.
func (s *staticRanges) isOpenOnSegment(network string, a netip.Addr) bool {
	return s.mayBeOpen(network, a) || slices.ContainsFunc(s.networks.neighbors.Get(network), func(other string) bool { return s.mayBeOpen(other, a) })
}

// openRanges returns those ranges of a network that are open to adoption.
func (s *staticRanges) openRanges(network string) staticrange.Ranges {
	return slices.DeleteFunc(slices.Clone(s.forNetwork(network)), func(r staticrange.Range) bool { return r.Adoption == nil })
}

// openIPv4Prefixes returns the IPv4 ranges of a network that are open to adoption.
func (s *staticRanges) openIPv4Prefixes(network string) []netip.Prefix {
	return ipv4PrefixesOf(s.openRanges(network))
}

// isOpen reports whether an address is in a range that is open to adoption.
func (s *staticRanges) isOpen(network string, a netip.Addr) bool {
	return slices.ContainsFunc(s.forAddress(network, a), func(r staticrange.Range) bool { return r.Adoption != nil && r.Contains(a) })
}

func ipv4PrefixesOf(ranges staticrange.Ranges) []netip.Prefix {
	var out []netip.Prefix
	for _, r := range ranges {
		if r.First.Is4() {
			out = append(out, r.Prefixes()...)
		}
	}
	return out
}

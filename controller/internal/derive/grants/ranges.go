// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Ranges holds the addresses that a cluster administrator has set aside for static use on each network. A NAD
// can't change them.
type Ranges struct {
	failures *derivation.Failures
	objects  *input.Objects
	networks *netdef.Networks

	configured []staticrange.Item                       // in the installation's settings
	annotated  *derivation.Map[string, annotatedRanges] // by network

	grants          map[string]*networkGrant // by name
	grantsByNetwork map[string]map[string]*networkGrant
	nadsByNetwork   map[string]map[string]bool
	verdicts        map[string][]*grantVerdict // by network, the oldest grant first
	// due holds the grants whose verdicts are out of date, by network and name, as they were when they became due.
	due map[string]map[string]*networkGrant
	// selected holds the namespaces that match a selector, by the name of its grant.
	selected map[string]map[string]bool
	// misplaced holds the grants whose network is unknown, by the name that they give it. They may be meant for any other.
	misplaced *derivation.Map[string, []staticrange.Item]
	// misspelled holds the grants that may be meant for other namespaces than they name, by network.
	misspelled *derivation.Map[string, []misspelledItem]
	// misspelledFixed holds those among the fixedItems, so that a changed grant doesn't have them checked again.
	misspelledFixed map[string][]misspelledItem
	// forbidden holds the kinds of object that the controller may not list. They may open any address to adoption.
	forbidden *derivation.Map[string, bool]

	// lists holds what all items add up to, by network. changed holds the networks for which that is out of date.
	lists   *rangeLists
	changed map[string]bool
	// blamed holds the grants that make the running merge panic, by name.
	blamed map[string]error
}

// NewRanges returns Ranges with the items of the installation's settings. They take effect with the first Merge.
func NewRanges(in input.Facts, nets *netdef.Networks, configured []staticrange.Item) *Ranges {
	s := &Ranges{
		failures:        in.Failures,
		objects:         in.Objects,
		networks:        nets,
		configured:      configured,
		annotated:       facts.NewMap[string, annotatedRanges](in.Derivations, derivation.DeepEqual),
		grants:          map[string]*networkGrant{},
		grantsByNetwork: map[string]map[string]*networkGrant{},
		nadsByNetwork:   map[string]map[string]bool{},
		verdicts:        map[string][]*grantVerdict{},
		due:             map[string]map[string]*networkGrant{},
		selected:        map[string]map[string]bool{},
		misplaced:       facts.NewMap[string, []staticrange.Item](in.Derivations, derivation.DeepEqual),
		misspelled:      facts.NewMap[string, []misspelledItem](in.Derivations, derivation.DeepEqual),
		misspelledFixed: map[string][]misspelledItem{},
		forbidden:       facts.NewMap[string, bool](in.Derivations, derivation.DeepEqual),
		lists:           newRangeLists(in.Derivations),
		changed:         map[string]bool{},
	}
	for _, it := range configured {
		s.changed[it.Network] = true
	}
	return s
}

// ForNetwork returns all ranges of a network. Any changed item makes the running derivation due, so a port should ask
// forNamespace or ForAddress where it can. The caller must not keep or change the result of any of the three.
func (s *Ranges) ForNetwork(network string) staticrange.Ranges {
	return s.lists.whole.Get(network).Ranges
}

// ForNamespace returns a network's ranges, for questions about what one namespace may have.
func (s *Ranges) ForNamespace(network, namespace string) staticrange.Ranges {
	return s.lists.forNamespace(network, namespace).Ranges
}

// ForAddress returns a network's ranges, for questions about those that contain an address.
func (s *Ranges) ForAddress(network string, a netip.Addr) staticrange.Ranges {
	return s.lists.forAddress(network, a)
}

// Outline returns the part of a network's ranges that concerns every namespace.
func (s *Ranges) Outline(network string) staticrange.Outline {
	return s.lists.outlines.Get(network)
}

// NeedsRecords reports whether guests may have adopted addresses on a network.
func (s *Ranges) NeedsRecords(network string) bool { return s.Outline(network).NeedsRecords }

// Audits reports whether the grants put a pod's ports on a network into audit mode. isAudited says that they have done so
// until now, which still counts while they can't be read.
func (s *Ranges) Audits(network string, p *input.Pod, isAudited bool) bool {
	if isAudited && s.forbidden.Get(object.KindGrant) {
		return true
	}
	return s.Outline(network).HasAuditMode && s.lists.forNamespace(network, p.Namespace).Audits(p.Namespace, p.Labels, isAudited)
}

// GrantRequest returns the permission to use the static addresses and privileges that a pod requests, or an error that says why the
// network's ranges don't allow them.
func (s *Ranges) GrantRequest(network, namespace string, request *podnet.Static) (*podnet.Grant, error) {
	grant, err := grantFrom(s.lists.forNamespace(network, namespace), network, namespace, request)
	if err == nil {
		return grant, nil
	}
	if mistake := s.likelyMistake(network, namespace, request.All()); mistake != nil {
		return nil, fmt.Errorf("%w; this may be the cause: %w", err, mistake)
	}
	return nil, err
}

// Propose returns the grant that a namespace lacks for a request, or nil if none would help or an existing one needs correcting.
func (s *Ranges) Propose(network, namespace string, request *podnet.Static) *granttext.Proposal {
	proposal, ok := s.lists.whole.Get(network).Propose(network, namespace, request)
	if !ok || s.checkProposal(proposal) != nil || s.likelyMistake(network, namespace, request.All()) != nil {
		return nil
	}
	return &proposal
}

// Subnets returns the subnets that the grants of a network name.
func (s *Ranges) Subnets(network string) []netip.Prefix { return s.lists.whole.Get(network).Subnets() }

// Gateways returns the gateways that the grants of a network name.
func (s *Ranges) Gateways(network string) []netip.Addr {
	return s.lists.whole.Get(network).Ranges.Gateways()
}

// Allow reports whether the grants of a namespace cover a request.
func (s *Ranges) Allow(network, namespace string, request *podnet.Static) bool {
	_, err := grantFrom(s.lists.forNamespace(network, namespace), network, namespace, request)
	return err == nil
}

// CheckProposable returns an error if the grants neither allow a request, nor could be extended to. subnets are those of the link.
func (s *Ranges) CheckProposable(network, namespace string, request *podnet.Static, subnets []netip.Prefix) error {
	_, err := grantFrom(s.lists.forNamespace(network, namespace), network, namespace, request)
	if err == nil {
		return nil
	}
	proposal, ok := s.lists.whole.Get(network).Propose(network, namespace, request)
	if !ok {
		return err
	}
	proposal.Subnets = append(proposal.Subnets, subnets...)
	return s.checkProposal(proposal)
}

// checkProposal returns an error if no grant can give what a proposal has, or if another network on the segment keeps one of
// its addresses for other namespaces.
func (s *Ranges) checkProposal(p granttext.Proposal) error {
	for _, other := range s.networks.Neighbors.Get(p.Network) {
		for _, a := range p.Addrs {
			ranges := s.ForAddress(other, a)
			isOwn := func(r staticrange.Range) bool { return r.Contains(a) && slices.Contains(r.Namespaces, p.Namespace) }
			if ranges.Contains(a) && !slices.ContainsFunc(ranges, isOwn) {
				return fmt.Errorf("%s is in a range that namespace %s may not use, of network %q on the same VLAN", a, p.Namespace, other)
			}
		}
	}
	return staticrange.CheckProposal(p)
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

// OnSegment returns the ranges of a network, followed by those of the other networks on its segment.
func (s *Ranges) OnSegment(network string) staticrange.Ranges {
	ranges := slices.Clip(s.ForNetwork(network))
	for _, other := range s.networks.Neighbors.Get(network) {
		ranges = append(ranges, s.ForNetwork(other)...)
	}
	return ranges
}

// IsReservedOnSegment reports whether an address is in any of the ranges that OnSegment returns.
func (s *Ranges) IsReservedOnSegment(network string, a netip.Addr) bool {
	reserves := func(network string) bool { return s.ForAddress(network, a).Contains(a) }
	return reserves(network) || slices.ContainsFunc(s.networks.Neighbors.Get(network), reserves)
}

// MayBeOpen reports whether an address is open to adoption, or may be meant to be by a void item.
func (s *Ranges) MayBeOpen(network string, a netip.Addr) bool {
	return s.IsOpen(network, a) || s.MistakeAt(network, a) != nil
}

// IsOpenOnSegment reports whether any network on a network's segment may let guests adopt an address.
func (s *Ranges) IsOpenOnSegment(network string, a netip.Addr) bool {
	return s.MayBeOpen(network, a) || slices.ContainsFunc(s.networks.Neighbors.Get(network), func(other string) bool { return s.MayBeOpen(other, a) })
}

// openRanges returns those ranges of a network that are open to adoption.
func (s *Ranges) openRanges(network string) staticrange.Ranges {
	return slices.DeleteFunc(slices.Clone(s.ForNetwork(network)), func(r staticrange.Range) bool { return r.Adoption == nil })
}

// OpenIPv4Prefixes returns the IPv4 ranges of a network that are open to adoption.
func (s *Ranges) OpenIPv4Prefixes(network string) []netip.Prefix {
	return IPv4PrefixesOf(s.openRanges(network))
}

// IsOpen reports whether an address is in a range that is open to adoption.
func (s *Ranges) IsOpen(network string, a netip.Addr) bool {
	return slices.ContainsFunc(s.ForAddress(network, a), func(r staticrange.Range) bool { return r.Adoption != nil && r.Contains(a) })
}

// IPv4PrefixesOf returns the prefixes that make up the IPv4 ranges.
func IPv4PrefixesOf(ranges staticrange.Ranges) []netip.Prefix {
	var out []netip.Prefix
	for _, r := range ranges {
		if r.First.Is4() {
			out = append(out, r.Prefixes()...)
		}
	}
	return out
}

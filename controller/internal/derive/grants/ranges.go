// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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

// annotatedRanges holds the items from the annotation of a ClusterUserDefinedNetwork.
type annotatedRanges struct {
	items []staticrange.Item
	// err is set if the annotation is no list at all.
	err error
}

// storeClusterNetwork stores a ClusterUserDefinedNetwork, and returns its problems. nil means that it is gone.
func (s *Ranges) storeClusterNetwork(name string, from *unstructured.Unstructured) (problems []problem.Problem) {
	network := podnet.ClusterNetworkName(name)
	var now annotatedRanges
	if from != nil {
		now.items, now.err = staticrange.ParseAnnotation(from.GetAnnotations()[staticrange.Annotation])
	}
	if now.err != nil { // The last readable ranges stay closed to guests that choose their own address.
		now.items[0].Ranges = staticrange.Merge(s.annotated.Peek(network).items).Ranges
	}
	for i, it := range now.items {
		now.items[i].Network = network
		if it.Err != nil {
			problems = append(problems, problem.New(object.Ref{Kind: object.KindClusterNetwork, Name: name}, podevent.InvalidGrant, it.Mistake().Error()))
		}
	}
	if s.annotated.Set(network, now, len(now.items) > 0) {
		s.markAllDue(network)
	}
	return problems
}

// Merge adds up the items of the networks on which any has changed, and returns the changes by network.
func (s *Ranges) Merge() map[string]ListChange {
	if len(s.changed) == 0 {
		return nil
	}
	changes := map[string]ListChange{}
	for network := range s.changed {
		changes[network] = s.containedMerge(network)
	}
	clear(s.changed)
	return changes
}

// fixedItems returns the items of a network in the installation's settings and in its annotation.
func (s *Ranges) fixedItems(network string) []*staticrange.Item {
	items := slices.DeleteFunc(staticrange.Pointers(s.configured), func(it *staticrange.Item) bool { return it.Network != network })
	return append(items, staticrange.Pointers(s.annotated.Peek(network).items)...)
}

func (s *Ranges) mergeNetwork(network string) ListChange {
	items := s.fixedItems(network)
	misspelled := s.misspelledFixedItems(network, items)
	s.updateVerdicts(network, items)
	items = slices.Grow(items, len(s.verdicts[network]))
	var misplaced []staticrange.Item
	for _, v := range s.verdicts[network] {
		if len(v.typos) > 0 {
			misspelled = append(misspelled, misspelledItem{v.item, v.typos})
		}
		if !v.isForeign {
			items = append(items, v.item)
		}
		if v.isForeign || v.reason == podevent.UnknownNetwork {
			misplaced = append(misplaced, *v.item)
		}
	}
	s.misplaced.Set(network, misplaced, len(misplaced) > 0)
	s.misspelled.Set(network, misspelled, len(misspelled) > 0)
	return s.lists.set(network, items)
}

// SetClusterNetwork stores a ClusterUserDefinedNetwork, and returns its problems. nil means that it is gone.
func (s *Ranges) SetClusterNetwork(name string, from *unstructured.Unstructured) (problems []problem.Problem) {
	o := object.Ref{Kind: object.KindClusterNetwork, Name: name}
	s.failures.Read(o, func() { problems = s.storeClusterNetwork(name, from) }, func(bug error) {
		network := podnet.ClusterNetworkName(name)
		if s.annotated.Set(network, standInAnnotation(name, s.annotated.Peek(network), bug), from != nil) {
			s.markAllDue(network)
		}
	})
	return problems
}

// SetForbidden records whether the controller lacks the right to list a kind of object that can have ranges.
func (s *Ranges) SetForbidden(kind string, isForbidden bool) {
	s.forbidden.Set(kind, true, isForbidden)
}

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// staticRanges holds the addresses that a cluster administrator has set aside for static use on each network. A NAD
// can't change them.
type staticRanges struct {
	networks *networks

	configured           map[string]staticrange.Ranges // in the installation's settings
	configuredAppliances map[string]staticrange.Appliances
	annotated            *factMap[string, annotatedRanges]
}

// annotatedRanges holds the static ranges from the annotation of a ClusterUserDefinedNetwork.
type annotatedRanges struct {
	text string
	// ranges holds the last valid ranges, so that a mistake in the annotation doesn't make them available to guests that
	// choose their own address.
	ranges     staticrange.Ranges
	appliances staticrange.Appliances
	err        error
}

func newStaticRanges(d *graph, nets *networks, configured map[string]staticrange.Ranges, appliances map[string]staticrange.Appliances) *staticRanges {
	same := func(a, b annotatedRanges) bool { return a.text == b.text }
	return &staticRanges{networks: nets, configured: configured, configuredAppliances: appliances, annotated: facts.NewMap[string, annotatedRanges](d, same)}
}

// setClusterNetwork stores a ClusterUserDefinedNetwork; nil means that it is gone.
func (s *staticRanges) setClusterNetwork(name string, from *unstructured.Unstructured) {
	network := podnet.ClusterNetworkName(name)
	var now annotatedRanges
	if from != nil {
		now.text = from.GetAnnotations()[staticrange.Annotation]
	}
	now.ranges, now.err = staticrange.Parse(now.text)
	now.appliances, _ = staticrange.ParseAppliances(now.text) // the error is the same
	if now.err != nil {
		previous := s.annotated.Peek(network)
		now.ranges, now.appliances = previous.ranges, previous.appliances
		now.err = fmt.Errorf("annotation %s of ClusterUserDefinedNetwork %s is invalid: %w", staticrange.Annotation, name, now.err)
	}
	s.annotated.Set(network, now, now.text != "")
}

func (s *staticRanges) forNetwork(network string) staticrange.Ranges {
	return slices.Concat(s.configured[network], s.annotated.Get(network).ranges)
}

// appliancesOf returns the privileges that a cluster administrator has granted on a network.
func (s *staticRanges) appliancesOf(network string) staticrange.Appliances {
	return slices.Concat(s.configuredAppliances[network], s.annotated.Get(network).appliances)
}

// annotationError returns the error in the annotation that lists a network's static ranges, or nil. With an error, the
// ranges are not known for certain.
func (s *staticRanges) annotationError(network string) error { return s.annotated.Get(network).err }

// grantRequest returns the permission to use the static addresses and privileges that a pod requests, or an error that says why the
// network's ranges don't allow them.
func (s *staticRanges) grantRequest(network, namespace string, request *podnet.Static) (*podnet.Grant, error) {
	if err := s.annotationError(network); err != nil {
		return nil, err
	}
	ranges := s.forNetwork(network)
	if len(ranges) == 0 && len(request.All()) > 0 {
		return nil, fmt.Errorf("network %q has no static ranges: a cluster administrator can grant them on its ClusterUserDefinedNetwork or in the controller's settings, but not on a NAD (docs/guides/static-addresses.md)", network)
	}
	grant, err := ranges.Grant(namespace, request)
	if err != nil || request == nil || request.Appliance == nil {
		return grant, err
	}
	grant.Appliance, err = s.appliancesOf(network).Grant(namespace, request, ranges)
	if err != nil {
		return nil, err
	}
	return grant, nil
}

// onSegment returns the ranges of a network, followed by those of the other networks on its segment.
func (s *staticRanges) onSegment(network string) staticrange.Ranges {
	ranges := s.forNetwork(network)
	for _, other := range s.networks.neighbors.Get(network) {
		ranges = append(ranges, s.forNetwork(other)...)
	}
	return ranges
}

// isOpenOnSegment reports whether any network on a network's segment lets guests adopt an address.
func (s *staticRanges) isOpenOnSegment(network string, a netip.Addr) bool {
	return slices.ContainsFunc(s.onSegment(network), func(r staticrange.Range) bool { return r.Adoption != nil && r.Contains(a) })
}

// openRanges returns those ranges of a network that are open to adoption.
func (s *staticRanges) openRanges(network string) staticrange.Ranges {
	return slices.DeleteFunc(s.forNetwork(network), func(r staticrange.Range) bool { return r.Adoption == nil })
}

// openIPv4Prefixes returns the IPv4 ranges of a network that are open to adoption.
func (s *staticRanges) openIPv4Prefixes(network string) []netip.Prefix {
	return ipv4PrefixesOf(s.openRanges(network))
}

// isOpen reports whether an address is in a range that is open to adoption.
func (s *staticRanges) isOpen(network string, a netip.Addr) bool {
	return s.openRanges(network).Contains(a)
}

// anyConfiguredOpen reports whether the installation's settings open any range to adoption.
func (s *staticRanges) anyConfiguredOpen() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.configured)), staticrange.Ranges.AnyOpen)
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

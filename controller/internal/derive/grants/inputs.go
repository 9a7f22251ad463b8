// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// AnnotationError returns an error if none of the items in a network's annotation can be read.
func (s *Ranges) AnnotationError(network string) error {
	annotated := s.annotated.Get(network)
	if annotated.err == nil {
		return nil
	}
	return staticrange.Mistakes(annotated.items)
}

// voidItems returns the void items of a network, and those that name no network or an unknown one.
func (s *Ranges) voidItems(network string) []staticrange.Item {
	var misplaced []staticrange.Item
	for _, items := range s.misplaced.All() {
		misplaced = append(misplaced, items...)
	}
	slices.SortFunc(misplaced, func(a, b staticrange.Item) int { return cmp.Compare(a.Origin, b.Origin) })
	return slices.Concat(s.lists.void.Get(network), s.lists.void.Get(""), misplaced)
}

// MistakeAt returns the mistake of a void item that may be meant to have an address, or nil.
func (s *Ranges) MistakeAt(network string, a netip.Addr) error {
	for _, it := range s.voidItems(network) {
		if it.MayContain(a) {
			return it.Mistake()
		}
	}
	return nil
}

// CheckNotVoid returns an error if a namespace can't adopt an address, and a void item may be meant to allow that.
func (s *Ranges) CheckNotVoid(network, namespace string, a netip.Addr) error {
	mistake := s.MistakeAt(network, a)
	if mistake == nil {
		return nil
	}
	if _, err := s.ForNamespace(network, namespace).ForGateway(namespace).Adoptable(namespace, a); err == nil {
		return nil
	}
	return fmt.Errorf("%s is not adopted until a cluster administrator corrects the ranges: %w", a, mistake)
}

// likelyMistake returns a mistake that may be why a namespace's request is rejected, or nil.
func (s *Ranges) likelyMistake(network, namespace string, requested []netip.Addr) error {
	for _, it := range s.voidItems(network) {
		if slices.Contains(it.Namespaces, namespace) || slices.ContainsFunc(requested, it.MayContain) {
			return it.Mistake()
		}
	}
	for _, it := range s.configured {
		if slices.Contains(it.Namespaces, namespace) && len(s.networks.Served.Get(it.Network)) == 0 {
			return unknownNetworkError(it)
		}
	}
	return cmp.Or(s.typoFor(network, namespace, requested), s.CheckRights())
}

// CheckRights returns an error if ranges may be missing, because the controller may not list their objects.
func (s *Ranges) CheckRights() error {
	var kinds []string
	for kind := range s.forbidden.All() {
		kinds = append(kinds, kind)
	}
	if len(kinds) == 0 {
		return nil
	}
	return fmt.Errorf("the controller lacks the right to list %ss", slices.Min(kinds))
}

func unknownNetworkError(it staticrange.Item) error {
	return fmt.Errorf("%s names the network %q, which no NetworkAttachmentDefinition defines", it.Origin, it.Network)
}

// SettingsMistakes returns what is wrong with the items in the installation's settings.
func (s *Ranges) SettingsMistakes() (messages []string) {
	for _, it := range s.configured {
		switch {
		case it.Err != nil:
			messages = append(messages, it.Mistake().Error())
		case len(s.networks.Served.Peek(it.Network)) == 0:
			messages = append(messages, unknownNetworkError(it).Error())
		}
		for _, typo := range s.typosOf(&it) {
			messages = append(messages, it.Origin+": "+typo.String())
		}
	}
	return slices.Compact(messages)
}

// HasMisplaced reports whether any grant may be meant for another network than the one that it names.
func (s *Ranges) HasMisplaced() bool {
	return s.misplaced.Len() > 0
}

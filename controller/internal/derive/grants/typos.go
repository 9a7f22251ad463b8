// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// namespaceTypo is a name in a grant that no namespace has, and the namespace whose name is closest to it.
type namespaceTypo struct{ written, meant string }

func (t namespaceTypo) String() string {
	return fmt.Sprintf("there is no namespace %s (did you mean %s?)", t.written, t.meant)
}

// misspelledItem is an item that has such names.
type misspelledItem struct {
	item  *staticrange.Item
	typos []namespaceTypo
}

// maxCheckedNames is how many of a grant's missing namespaces are compared with all existing ones.
const maxCheckedNames = 3

func checkedNames(missing []string) []string { return missing[:min(len(missing), maxCheckedNames)] }

func (s *Ranges) missingNamespaces(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return s.objects.Namespaces.Peek(name) != nil })
}

func mayStandFor(written, namespace string) bool {
	_, isNear := spelling.Nearest(written, []string{namespace})
	return isNear
}

// findTypos returns those of an item's namespaces that are missing, and resemble an existing one that the item doesn't name.
func (s *Ranges) findTypos(names []string) (typos []namespaceTypo) {
	for _, written := range checkedNames(s.missingNamespaces(names)) {
		var candidates []string
		for name := range s.objects.Namespaces.All() {
			if mayStandFor(written, name) && !slices.Contains(names, name) {
				candidates = append(candidates, name)
			}
		}
		slices.Sort(candidates)
		if meant, ok := spelling.Nearest(written, candidates); ok {
			typos = append(typos, namespaceTypo{written, meant})
		}
	}
	return typos
}

// misspelledFixedItems returns those of a network's fixedItems that have typos.
func (s *Ranges) misspelledFixedItems(network string, items []*staticrange.Item) []misspelledItem {
	misspelled, isKnown := s.misspelledFixed[network]
	if isKnown || len(items) == 0 {
		return slices.Clip(misspelled)
	}
	for _, it := range items {
		if typos := s.findTypos(it.Namespaces); len(typos) > 0 {
			misspelled = append(misspelled, misspelledItem{it, typos})
		}
	}
	s.misspelledFixed[network] = misspelled
	return slices.Clip(misspelled)
}

// typosOf returns the typos in one of the fixedItems, as of the last merge.
func (s *Ranges) typosOf(it *staticrange.Item) []namespaceTypo {
	for _, misspelled := range s.misspelledFixed[it.Network] {
		if slices.Equal(misspelled.item.Namespaces, it.Namespaces) {
			return misspelled.typos
		}
	}
	return nil
}

// recheckTypos has the items checked again that may mean a namespace which has been created or deleted.
func (s *Ranges) recheckTypos(namespace string) {
	mayMean := func(names []string) bool {
		return slices.ContainsFunc(names, func(written string) bool { return mayStandFor(written, namespace) })
	}
	for network := range s.misspelledFixed {
		if slices.ContainsFunc(s.fixedItems(network), func(it *staticrange.Item) bool { return mayMean(it.Namespaces) }) {
			delete(s.misspelledFixed, network)
			s.changed[network] = true
		}
	}
	for _, verdicts := range s.verdicts {
		for _, v := range verdicts {
			if mayMean(checkedNames(v.missing)) {
				s.markDue(v.grant)
			}
		}
	}
}

// typoFor returns an error if a grant that has one of the requested addresses, or privileges if none is requested, may be
// meant for a namespace.
func (s *Ranges) typoFor(network, namespace string, requested []netip.Addr) error {
	for _, v := range s.misspelled.Get(network) {
		i := slices.IndexFunc(v.typos, func(t namespaceTypo) bool { return t.meant == namespace })
		fits := slices.ContainsFunc(requested, v.item.MayContain) || len(requested) == 0 && len(v.item.Appliances) > 0
		if i >= 0 && fits {
			return fmt.Errorf("%s: %s", v.item.Origin, v.typos[i])
		}
	}
	return nil
}

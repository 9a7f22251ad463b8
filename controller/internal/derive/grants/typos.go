// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/parse/spelling"
)

// namespaceTypo is a name in a grant that no namespace has, and the namespace whose name is closest to it.
type namespaceTypo struct{ written, meant string }

func (t namespaceTypo) String() string {
	return fmt.Sprintf("there is no namespace %s (did you mean %s?)", t.written, t.meant)
}

// misspelledItem is the item of a grant that has such names.
type misspelledItem struct {
	item  *staticrange.Item
	typos []namespaceTypo
}

// maxCheckedNames is how many of a grant's missing namespaces are compared with all existing ones.
const maxCheckedNames = 3

func (v *grantVerdict) checkedNames() []string {
	return v.missing[:min(len(v.missing), maxCheckedNames)]
}

func mayStandFor(written, namespace string) bool {
	_, isNear := spelling.Nearest(written, []string{namespace})
	return isNear
}

// findTypos returns the missing namespaces of a grant that resemble an existing one, which the grant doesn't name.
func (s *Ranges) findTypos(v *grantVerdict) (typos []namespaceTypo) {
	for _, written := range v.checkedNames() {
		var candidates []string
		for name := range s.objects.Namespaces.All() {
			if mayStandFor(written, name) && !slices.Contains(v.grant.Namespaces, name) {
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

// recheckTypos makes the grants due that may mean a namespace which has been created or deleted.
func (s *Ranges) recheckTypos(namespace string) {
	for _, verdicts := range s.verdicts {
		for _, v := range verdicts {
			if slices.ContainsFunc(v.checkedNames(), func(written string) bool { return mayStandFor(written, namespace) }) {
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

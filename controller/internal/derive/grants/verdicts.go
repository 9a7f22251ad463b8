// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// grantVerdict is what has become of a NetworkGrant, given the other objects.
type grantVerdict struct {
	grant *networkGrant
	// item is replaced, and never changed.
	item *staticrange.Item
	// reason is that of the condition Ready.
	reason string
	// missing lists the namespaces that the grant names, and that don't exist.
	missing []string
	typos   []namespaceTypo
	// nadErr is set if the NAD that the grant names doesn't define its network.
	nadErr error
	// confirmedNAD is that NAD if it defines the network or has done so.
	confirmedNAD string
	// isForeign means that the network exists, but may not be the one that is meant. The grant then closes nothing on it.
	isForeign bool
	// hasStatus means that Statuses has the present status of the grant.
	hasStatus bool
}

func (v *grantVerdict) isValid() bool { return v.reason == podevent.Granted }

func (v *grantVerdict) compareAge(other *grantVerdict) int { return v.grant.compareAge(other.grant) }

func (v *grantVerdict) comparePrecedence(other *grantVerdict) int {
	return v.grant.comparePrecedence(other.grant)
}

// rivalsAmong returns the verdicts of the other grants with which a grant may conflict, in the order of their precedence.
func (v *grantVerdict) rivalsAmong(all []*grantVerdict) (rivals []*grantVerdict) {
	for _, other := range all {
		if other != v && v.grant.MayConflict(&other.grant.Item) {
			rivals = append(rivals, other)
		}
	}
	slices.SortFunc(rivals, (*grantVerdict).comparePrecedence)
	return rivals
}

// insertVerdict adds a verdict to a sorted list, unless it is there.
func insertVerdict(sorted []*grantVerdict, v *grantVerdict, compare func(a, b *grantVerdict) int) []*grantVerdict {
	i, found := slices.BinarySearchFunc(sorted, v, compare)
	if found {
		return sorted
	}
	return slices.Insert(sorted, i, v)
}

// updateVerdicts checks the due grants of a network, and those that lose or win a conflict because of them. fixed holds
// the items that take precedence over all grants.
func (s *Ranges) updateVerdicts(network string, fixed []*staticrange.Item) {
	pending := s.replaceDueVerdicts(network)
	for len(pending) > 0 {
		v := pending[0]
		pending = pending[1:]
		rivals := v.rivalsAmong(s.verdicts[network])
		place, _ := slices.BinarySearchFunc(rivals, v, (*grantVerdict).comparePrecedence)
		var preceding []staticrange.Item
		for _, it := range fixed {
			preceding = append(preceding, *it)
		}
		for _, rival := range rivals[:place] {
			preceding = append(preceding, *rival.item)
		}
		wasValid := v.isValid()
		*v = s.judge(v.grant, preceding, v.item)
		if v.isValid() == wasValid {
			continue
		}
		for _, rival := range rivals[place:] {
			pending = insertVerdict(pending, rival, (*grantVerdict).comparePrecedence)
		}
	}
}

// replaceDueVerdicts gives each due grant of a network a blank verdict. It returns these, and the verdicts of the grants that may
// have lost a conflict with an earlier version of one, in the order of their precedence.
func (s *Ranges) replaceDueVerdicts(network string) (pending []*grantVerdict) {
	due := s.due[network]
	delete(s.due, network)
	replaced := map[string]*grantVerdict{}
	all := s.verdicts[network]
	for name, g := range due {
		if i, found := slices.BinarySearchFunc(all, &grantVerdict{grant: g}, (*grantVerdict).compareAge); found {
			replaced[name] = all[i]
			all = slices.Delete(all, i, i+1)
		}
	}
	var void []*grantVerdict
	for _, v := range all {
		if !v.isValid() {
			void = append(void, v)
		}
	}
	for _, old := range replaced {
		pending = append(pending, old.rivalsAmong(void)...)
	}
	for name := range due {
		g := s.grantsByNetwork[network][name]
		if g == nil {
			continue
		}
		if bug := s.blamed[name]; bug != nil {
			g = g.voided(bug)
		}
		v := &grantVerdict{grant: g}
		if old := replaced[name]; old != nil && old.compareAge(v) == 0 {
			v.item = old.item
		}
		all = insertVerdict(all, v, (*grantVerdict).compareAge)
		pending = append(pending, v)
	}
	s.verdicts[network] = all
	if len(all) == 0 {
		delete(s.verdicts, network)
	}
	slices.SortFunc(pending, (*grantVerdict).comparePrecedence)
	return slices.Compact(pending)
}

// judge returns the verdict on a grant. Its item is last if that is still right.
func (s *Ranges) judge(g *networkGrant, preceding []staticrange.Item, last *staticrange.Item) grantVerdict {
	item := g.Item
	if g.Selector != nil {
		item = item.WithNamespaces(slices.Sorted(maps.Keys(s.selected[g.name])))
	}
	defined := s.NetworkOfNAD(g.NAD)
	v := grantVerdict{grant: g, item: last, nadErr: s.checkNADOf(g), confirmedNAD: g.ConfirmedNAD(defined)}
	v.isForeign = len(s.nadsByNetwork[g.Network]) > 0 && !g.MeansNetwork(defined)
	v.missing = s.missingNamespaces(g.Namespaces)
	v.typos = s.findTypos(g.Namespaces)
	v.reason, item.Err = s.checkGrant(g, preceding)
	if item.Err != nil {
		item.AuditedPods = g.KeptInAuditMode(last)
	}
	if !derivation.DeepEqual(last, &item) {
		v.item = &item
	}
	return v
}

// checkGrant returns the reason of a grant's condition, and an error if the grant is void.
func (s *Ranges) checkGrant(g *networkGrant, preceding []staticrange.Item) (reason string, err error) {
	if g.Err != nil {
		return derivation.ReasonOf(g.Err, podevent.InvalidSpec), g.Err
	}
	if err := s.checkNetworkOf(g); err != nil {
		return podevent.UnknownNetwork, err
	}
	err = g.Conflict(preceding)
	if err == nil {
		return podevent.Granted, nil
	}
	if g.generation > 1 {
		err = fmt.Errorf("as edited in generation %d, %w", g.generation, err)
	}
	return podevent.ConflictingGrant, err
}

// checkNetworkOf returns an error if no NAD defines a grant's network, or if the grant may be meant for another one.
func (s *Ranges) checkNetworkOf(g *networkGrant) error {
	if len(s.nadsByNetwork[g.Network]) > 0 && g.MeansNetwork(s.NetworkOfNAD(g.NAD)) {
		return nil
	}
	if err := s.checkNADOf(g); err != nil {
		return err
	}
	return fmt.Errorf("spec.network: no NetworkAttachmentDefinition that ovn-dhcp-ipam serves defines the network %q", g.Network)
}

// checkNADOf returns an error if a grant names a NAD that doesn't define its network.
func (s *Ranges) checkNADOf(g *networkGrant) error {
	switch defined := s.NetworkOfNAD(g.NAD); {
	case g.NAD == "" || defined == g.Network:
		return nil
	case defined == "":
		return fmt.Errorf("spec.network: NetworkAttachmentDefinition %s doesn't exist, or is not served by ovn-dhcp-ipam", g.NAD)
	default:
		return fmt.Errorf("spec.network: NetworkAttachmentDefinition %s defines the network %.100q, not %q; if you mean that network, put its name into spec.network.name", g.NAD, defined, g.Network)
	}
}

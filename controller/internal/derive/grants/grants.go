// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// networkGrant holds the parts of a NetworkGrant that the controller reads.
type networkGrant struct {
	staticrange.Object
	name       string
	uid        types.UID
	generation int64
	created    time.Time
}

func (g *networkGrant) compareAge(other *networkGrant) int {
	return cmp.Or(g.created.Compare(other.created), cmp.Compare(g.name, other.name))
}

// comparePrecedence puts the grants that have been in effect first, and then the older ones.
func (g *networkGrant) comparePrecedence(other *networkGrant) int {
	return cmp.Or(cmp.Compare(g.Standing, other.Standing), g.compareAge(other))
}

// selects reports whether a grant names or selects the namespace with these labels. They are nil if it doesn't exist.
func (g *networkGrant) selects(namespace map[string]string) bool {
	if g.Selector == nil {
		return slices.Contains(g.Namespaces, namespace[corev1.LabelMetadataName])
	}
	return namespace != nil && g.Selector.Matches(labels.Set(namespace))
}

// parseGrant reads a NetworkGrant. It returns nil for nil.
func parseGrant(name string, from *unstructured.Unstructured) *networkGrant {
	if from == nil {
		return nil
	}
	return &networkGrant{staticrange.ParseObject(from), name, from.GetUID(), from.GetGeneration(), from.GetCreationTimestamp().Time}
}

// storeGrant stores a NetworkGrant; nil means that it is gone.
func (s *Ranges) storeGrant(name string, now *networkGrant) {
	old := s.grants[name]
	if derivation.DeepEqual(old, now) {
		return // as after a change of its counts
	}
	if old != nil {
		delete(s.grants, name)
		collections.Delete(s.grantsByNetwork, old.Network, name)
		delete(s.selected, name)
		s.markDue(old)
	}
	if now != nil {
		s.grants[name] = now
		collections.Put(s.grantsByNetwork, now.Network, name, now)
		s.selectNamespaces(now)
		s.markDue(now)
	}
}

// selectNamespaces finds the namespaces of a new grant. From then on, NamespaceChanged keeps them current.
func (s *Ranges) selectNamespaces(g *networkGrant) {
	if g.Selector == nil {
		return
	}
	for name, labels := range s.objects.Namespaces.All() {
		if g.selects(labels) {
			collections.Put(s.selected, g.name, name, true)
		}
	}
}

// markDue has a grant checked again in the next merge, or forgotten if it has left its network.
func (s *Ranges) markDue(g *networkGrant) {
	if s.due[g.Network][g.name] == nil {
		collections.Put(s.due, g.Network, g.name, g)
	}
	s.changed[g.Network] = true
}

// markAllDue has all items of a network checked again.
func (s *Ranges) markAllDue(network string) {
	delete(s.misspelledFixed, network)
	for _, g := range s.grantsByNetwork[network] {
		s.markDue(g)
	}
	s.changed[network] = true
}

// NamespaceChanged notes the grants that begin or cease to select a namespace, given its old and new labels. That makes
// no grant valid or void.
func (s *Ranges) NamespaceChanged(name string, old, now map[string]string) {
	if (old == nil) != (now == nil) {
		s.recheckTypos(name)
	}
	for _, g := range s.grants {
		if g.selects(old) == g.selects(now) {
			continue
		}
		s.markDue(g)
		if g.Selector != nil && g.selects(now) {
			collections.Put(s.selected, g.name, name, true)
		} else {
			collections.Delete(s.selected, g.name, name)
		}
	}
}

// NADChanged notes the grants that depend on a NAD that has moved from one network to another. "" stands for none.
func (s *Ranges) NADChanged(name, old, now string) {
	collections.Delete(s.nadsByNetwork, old, name)
	if now != "" {
		collections.Put(s.nadsByNetwork, now, name, true)
	}
	wasLast := len(s.nadsByNetwork[old]) == 0
	isFirst := len(s.nadsByNetwork[now]) == 1
	for _, g := range s.grants {
		if g.NAD == name || wasLast && g.Network == old || isFirst && g.Network == now {
			s.markDue(g)
		}
	}
}

// NetworkOfNAD returns the network that a NAD of ours names, or "". All zones agree on that, even if they reject the NAD.
func (s *Ranges) NetworkOfNAD(name string) string {
	n := s.objects.NADs.Peek(name)
	if n == nil || !n.Ours {
		return ""
	}
	if n.Conf != nil {
		return n.Conf.Name
	}
	return n.Declared.Network
}

// SetGrant stores a NetworkGrant; nil means that it is gone.
func (s *Ranges) SetGrant(name string, from *unstructured.Unstructured) {
	o := object.Ref{Kind: object.KindGrant, Name: name}
	s.failures.ReadWithStatus(o, func() { s.storeGrant(name, parseGrant(name, from)) }, func(bug error) {
		if from == nil {
			s.storeGrant(name, nil)
			return
		}
		s.storeGrant(name, standInGrant(from, s.grants[name], bug))
	})
}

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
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

// grantVerdict is what has become of a NetworkGrant, given the other objects.
type grantVerdict struct {
	grant *networkGrant
	item  staticrange.Item
	// reason is that of the condition Ready.
	reason string
	// missing lists the namespaces that the grant names, and that don't exist.
	missing []string
	// nadErr is set if the NAD that the grant names doesn't define its network.
	nadErr error
	// confirmedNAD is that NAD if it defines the network or has done so.
	confirmedNAD string
	// isForeign means that the network exists, but may not be the one that is meant. The grant then closes nothing on it.
	isForeign bool
}

// parseGrant reads a NetworkGrant. It returns nil for nil.
func parseGrant(name string, from *unstructured.Unstructured) *networkGrant {
	if from == nil {
		return nil
	}
	return &networkGrant{staticrange.ParseObject(from), name, from.GetUID(), from.GetGeneration(), from.GetCreationTimestamp().Time}
}

// setGrant stores a NetworkGrant; nil means that it is gone.
func (s *staticRanges) setGrant(name string, now *networkGrant) {
	old := s.grants[name]
	if deepEqual(old, now) {
		return // as after a change of its counts
	}
	if old != nil {
		delete(s.grants, name)
		collections.Delete(s.grantsByNetwork, old.Network, name)
		delete(s.selected, name)
		s.discardVerdicts(old.Network)
	}
	if now != nil {
		s.grants[name] = now
		collections.Put(s.grantsByNetwork, now.Network, name, now)
		s.selectNamespaces(now)
		s.discardVerdicts(now.Network)
	}
}

// selectNamespaces finds the namespaces of a new grant. From then on, namespaceChanged keeps them current.
func (s *staticRanges) selectNamespaces(g *networkGrant) {
	if g.Selector == nil {
		return
	}
	for name, labels := range s.objects.namespaces.All() {
		if g.selects(labels) {
			collections.Put(s.selected, g.name, name, true)
		}
	}
}

// discardVerdicts has the grants of a network checked again.
func (s *staticRanges) discardVerdicts(network string) {
	delete(s.verdicts, network)
	s.changed[network] = true
}

// namespaceChanged notes the grants that begin or cease to select a namespace, given its old and new labels. That makes
// no grant valid or void.
func (s *staticRanges) namespaceChanged(name string, old, now map[string]string) {
	for _, g := range s.grants {
		if g.selects(old) == g.selects(now) {
			continue
		}
		s.changed[g.Network] = true
		if g.Selector != nil && g.selects(now) {
			collections.Put(s.selected, g.name, name, true)
		} else {
			collections.Delete(s.selected, g.name, name)
		}
	}
}

// nadChanged notes the networks whose grants depend on a NAD that has changed. old is the network that it defined before.
func (s *staticRanges) nadChanged(name, old string) {
	now := s.networkOfNAD(name)
	if now == old {
		return
	}
	collections.Delete(s.nadsByNetwork, old, name)
	if now != "" {
		collections.Put(s.nadsByNetwork, now, name, true)
	}
	for _, g := range s.grants {
		if g.NAD == name || g.Network == old || g.Network == now {
			s.discardVerdicts(g.Network)
		}
	}
}

// networkOfNAD returns the network that a NAD of ours names, or "". All zones agree on that, even if they reject the NAD.
func (s *staticRanges) networkOfNAD(name string) string {
	n := s.objects.nads.Peek(name)
	if n == nil || !n.ours {
		return ""
	}
	if n.conf != nil {
		return n.conf.Name
	}
	return n.declared.Network
}

// appendGrants appends the grants of a network, with their present namespaces, to the items that take precedence.
func (s *staticRanges) appendGrants(items []staticrange.Item, network string) []staticrange.Item {
	if s.verdicts[network] == nil {
		s.checkGrants(network, slices.Clone(items))
	}
	exists := func(namespace string) bool { return s.objects.namespaces.Peek(namespace) != nil }
	var misplaced []staticrange.Item
	for i := range s.verdicts[network] {
		v := &s.verdicts[network][i]
		if v.grant.Selector != nil {
			v.item = v.item.WithNamespaces(slices.Sorted(maps.Keys(s.selected[v.grant.name])))
		}
		v.missing = slices.DeleteFunc(slices.Clone(v.grant.Namespaces), exists)
		if !v.isForeign {
			items = append(items, v.item)
		}
		if v.isForeign || v.reason == podevent.UnknownNetwork {
			misplaced = append(misplaced, v.item)
		}
	}
	s.misplaced.Set(network, misplaced, len(misplaced) > 0)
	return items
}

// checkGrants stores a verdict for each grant of a network, the oldest first. It appends to preceding.
func (s *staticRanges) checkGrants(network string, preceding []staticrange.Item) {
	for _, g := range slices.SortedFunc(maps.Values(s.grantsByNetwork[network]), (*networkGrant).comparePrecedence) {
		if bug := s.blamed[g.name]; bug != nil {
			g = g.voided(bug)
		}
		defined := s.networkOfNAD(g.NAD)
		v := grantVerdict{grant: g, item: g.Item, nadErr: s.checkNADOf(g), confirmedNAD: g.ConfirmedNAD(defined)}
		v.isForeign = len(s.nadsByNetwork[network]) > 0 && !g.MeansNetwork(defined)
		v.reason, v.item.Err = s.checkGrant(g, preceding)
		s.verdicts[network] = append(s.verdicts[network], v)
		preceding = append(preceding, v.item)
	}
	slices.SortFunc(s.verdicts[network], func(a, b grantVerdict) int { return a.grant.compareAge(b.grant) })
}

// checkGrant returns the reason of a grant's condition, and an error if the grant is void.
func (s *staticRanges) checkGrant(g *networkGrant, preceding []staticrange.Item) (reason string, err error) {
	if g.Err != nil {
		return ReasonOf(g.Err, podevent.InvalidSpec), g.Err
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
func (s *staticRanges) checkNetworkOf(g *networkGrant) error {
	if len(s.nadsByNetwork[g.Network]) > 0 && g.MeansNetwork(s.networkOfNAD(g.NAD)) {
		return nil
	}
	if err := s.checkNADOf(g); err != nil {
		return err
	}
	return fmt.Errorf("spec.network: no NetworkAttachmentDefinition of type %s defines the network %q", s.objects.plugin, g.Network)
}

// checkNADOf returns an error if a grant names a NAD that doesn't define its network.
func (s *staticRanges) checkNADOf(g *networkGrant) error {
	switch defined := s.networkOfNAD(g.NAD); {
	case g.NAD == "" || defined == g.Network:
		return nil
	case defined == "":
		return fmt.Errorf("spec.network: NetworkAttachmentDefinition %s doesn't exist, or is no DHCP network of type %s", g.NAD, s.objects.plugin)
	default:
		return fmt.Errorf("spec.network: NetworkAttachmentDefinition %s defines the network %.100q, not %q; if you mean that network, put its name into spec.network.name", g.NAD, defined, g.Network)
	}
}

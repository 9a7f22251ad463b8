// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"cmp"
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Selector selects pods by their labels, and by the name or labels of their namespace.
type Selector struct {
	namespace  string         // set if namespaces is nil
	namespaces *labelSelector // nil for one namespace only
	pods       labelSelector
}

// Key returns the selector as text. Selectors with the same key select the same pods.
func (s *Selector) Key() string {
	if s.namespaces == nil {
		return s.namespace + "_" + s.pods.text
	}
	return s.namespaces.text + "_" + s.pods.text
}

// weight returns how many elements a copy of the selector counts as. Each of its address sets has the whole text.
func (s *Selector) weight() int {
	const bytesPerElement = 512
	return 1 + len(s.Key())/bytesPerElement
}

// Namespace returns the only namespace that the selector can select pods in. It returns "" if that
// depends on the namespaces' labels.
func (s *Selector) Namespace() string { return s.namespace }

// Label is a label of a pod.
type Label struct{ Key, Value string }

// Label returns a label that all selected pods have; the zero Label if it knows none.
func (s *Selector) Label() Label { return s.pods.label }

// MatchesAnyLabels reports whether the labels of a pod don't matter.
func (s *Selector) MatchesAnyLabels() bool { return s.pods.selector.Empty() }

// Matches reports whether a pod is selected.
func (s *Selector) Matches(namespace string, namespaceLabels, podLabels map[string]string) bool {
	if s.namespaces == nil {
		return namespace == s.namespace && s.pods.matches(podLabels)
	}
	return s.namespaces.matches(namespaceLabels) && s.pods.matches(podLabels)
}

// Set is an address set that matches refer to. It has the addresses that the selected pods have on
// the network, of one version of IP.
type Set struct {
	Selector *Selector
	Row      nbdb.AddressSet
	// Port is set if the set stands for the destinations of a named port. Row is then only the template of the
	// rows that ForNumber returns.
	Port   namedport.Key
	family family
	// within limits the set to the addresses in these blocks, unless it is empty.
	within []netip.Prefix
}

// Holds reports whether the set takes this address of a selected pod.
func (s Set) Holds(address string) bool {
	if strings.Contains(address, ":") != (s.family == familyIPv6) {
		return false
	}
	if len(s.within) == 0 {
		return true
	}
	addr, _ := netip.ParseAddr(address) // no block contains an invalid address
	return slices.ContainsFunc(s.within, func(block netip.Prefix) bool { return block.Contains(addr) })
}

// sets returns the address sets that an owner has for a selector, one for each version of IP.
func (n Network) sets(s *Selector, ownerType string, identity ...id) []Set {
	var out []Set
	for _, f := range n.families() {
		out = append(out, Set{Selector: s, Row: n.addressSet(f, ownerType, identity...), family: f})
	}
	return out
}

// labelSelector is a metav1.LabelSelector. Its text is in OVN-Kubernetes' format, and the same for
// selectors that differ only in order.
type labelSelector struct {
	text     string
	selector labels.Selector
	label    Label // one of matchLabels
}

func (l labelSelector) matches(set map[string]string) bool {
	return l.selector.Matches(labels.Set(set))
}

func everything() labelSelector {
	return labelSelector{text: "LS{}", selector: labels.Everything()}
}

var operators = map[string]selection.Operator{
	"In":           selection.In,
	"NotIn":        selection.NotIn,
	"Exists":       selection.Exists,
	"DoesNotExist": selection.DoesNotExist,
}

// labels converts a label selector. One with an error selects everything.
func (v *validator) labels(at *field.Path, spec metav1.LabelSelector) labelSelector {
	before := v.errors()
	var requirements []string
	var parsed []labels.Requirement
	out := everything()
	require := func(at *field.Path, written any, key string, operator selection.Operator, values []string) {
		requirement, err := labels.NewRequirement(key, operator, values)
		if err != nil {
			v.note(at, written, err.Error())
			return
		}
		parsed = append(parsed, *requirement)
	}
	for _, key := range slices.Sorted(maps.Keys(spec.MatchLabels)) {
		out.label = Label{key, spec.MatchLabels[key]}
		require(at.Child("matchLabels"), map[string]string{key: out.label.Value}, key, selection.Equals, []string{out.label.Value})
	}
	for i, e := range spec.MatchExpressions {
		at := at.Child("matchExpressions").Index(i)
		operator, ok := operators[string(e.Operator)]
		if !ok {
			v.note(at.Child("operator"), string(e.Operator), "must be In, NotIn, Exists or DoesNotExist")
			continue
		}
		values := slices.Compact(slices.Sorted(slices.Values(e.Values)))
		requirements = append(requirements, fmt.Sprintf("LSR{Key:%s,Operator:%s,Values:%v,}", e.Key, e.Operator, values))
		require(at, e, e.Key, operator, values)
	}
	if v.errors() > before {
		return everything()
	}
	out.selector = out.selector.Add(parsed...) // Each call copies and sorts all requirements.
	out.text = selectorText(spec.MatchLabels, requirements)
	return out
}

func selectorText(equal map[string]string, requirements []string) string {
	var b strings.Builder
	b.WriteString("LS{")
	if len(equal) > 0 {
		b.WriteString("ML:{")
		for _, key := range slices.Sorted(maps.Keys(equal)) {
			fmt.Fprintf(&b, "%s: %s,", key, equal[key])
		}
		b.WriteString("},")
	}
	if len(requirements) > 0 {
		slices.Sort(requirements)
		fmt.Fprintf(&b, "ME:{%s},", strings.Join(slices.Compact(requirements), ","))
	}
	b.WriteString("}")
	return b.String()
}

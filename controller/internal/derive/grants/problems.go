// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/spelling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func clusterNetworkOf(network string) object.Ref {
	return object.Ref{Kind: object.KindClusterNetwork, Name: strings.TrimPrefix(network, podnet.ClusterNetworkName(""))}
}

// GrantProblems returns a problem for each void NetworkGrant, and for each namespace that seems to be misspelled in a grant
// or an annotation.
func (s *Ranges) GrantProblems() (problems []problem.Problem) {
	for _, verdicts := range s.verdicts {
		for _, v := range verdicts {
			for _, typo := range v.typos {
				problems = append(problems, v.typoProblem(typo))
			}
			if v.item.Err != nil {
				problems = append(problems, v.voidProblem())
			}
		}
	}
	for network := range s.misspelledFixed {
		for _, it := range s.annotated.Peek(network).items {
			for _, typo := range s.typosOf(&it) {
				problems = append(problems, annotationTypoProblem(it, typo))
			}
		}
	}
	return slices.Compact(problems) // several items may have the same typo
}

// ProblemsFor returns the problems of the grants and annotations that may be meant for a pod on a network.
func (s *Ranges) ProblemsFor(network, namespace string, podLabels map[string]string) []problem.Problem {
	problems := s.annotationProblemsFor(network, namespace)
	for named, verdicts := range s.verdicts {
		for _, v := range verdicts {
			mayMeanNetwork := named == network || v.isForeign || len(s.nadsByNetwork[named]) == 0
			if mayMeanNetwork && mayMeanPod(v.item, podLabels) {
				problems = append(problems, v.problemsFor(namespace)...)
			}
		}
	}
	return problems
}

// mayMeanPod returns false if an item has nothing but audit mode, and that for other pods.
func mayMeanPod(it *staticrange.Item, podLabels map[string]string) bool {
	return it.AuditedPods == nil || len(it.Ranges) > 0 || len(it.Appliances) > 0 || it.AuditedPods.Matches(labels.Set(podLabels))
}

func (v *grantVerdict) problemsFor(namespace string) (problems []problem.Problem) {
	for _, typo := range v.typos {
		if typo.meant == namespace {
			problems = append(problems, v.typoProblem(typo))
		}
	}
	isUnreadable := len(v.item.Namespaces) == 0 && v.grant.Selector == nil
	if v.item.Err != nil && (isUnreadable || slices.Contains(v.item.Namespaces, namespace)) {
		problems = append(problems, v.voidProblem())
	}
	return problems
}

func (s *Ranges) annotationProblemsFor(network, namespace string) (problems []problem.Problem) {
	for _, it := range s.annotated.Peek(network).items {
		for _, typo := range s.typosOf(&it) {
			if typo.meant == namespace {
				problems = append(problems, annotationTypoProblem(it, typo))
			}
		}
		if it.Err != nil && (len(it.Namespaces) == 0 || slices.Contains(it.Namespaces, namespace)) {
			problems = append(problems, problem.New(clusterNetworkOf(network), podevent.InvalidGrant, it.Mistake().Error()))
		}
	}
	return slices.Compact(problems)
}

func (g *networkGrant) ref() object.Ref { return object.Ref{Kind: object.KindGrant, Name: g.name} }

func (v *grantVerdict) voidProblem() problem.Problem {
	return problem.New(v.grant.ref(), derivation.ReasonOf(v.item.Err, podevent.InvalidGrant), v.item.Err.Error())
}

func (v *grantVerdict) typoProblem(typo namespaceTypo) problem.Problem {
	return problem.New(v.grant.ref(), podevent.UnknownNamespace, "spec.namespaces: "+typo.String())
}

func annotationTypoProblem(it staticrange.Item, typo namespaceTypo) problem.Problem {
	return problem.New(clusterNetworkOf(it.Network), podevent.UnknownNamespace, it.Origin+": "+typo.String())
}

// NADOfGrant returns the NAD that a NetworkGrant names, or else one of its network, or "".
func (s *Ranges) NADOfGrant(name string) string {
	g := s.grants[name]
	switch {
	case g == nil:
		return ""
	case g.NAD != "":
		return g.NAD
	}
	return s.FirstNADOf(g.Network)
}

// FirstNADOf returns the first NAD of a network by name, or "" if it has none.
func (s *Ranges) FirstNADOf(network string) string {
	if len(s.nadsByNetwork[network]) == 0 {
		return ""
	}
	return slices.Min(slices.Collect(maps.Keys(s.nadsByNetwork[network])))
}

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

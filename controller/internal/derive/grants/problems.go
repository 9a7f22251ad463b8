// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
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

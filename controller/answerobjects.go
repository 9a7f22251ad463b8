// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// maxObjectProblems limits the problems of policies, and those of grants, in one answer.
const maxObjectProblems = 10

// objectProblems returns the problems of the policies and grants that may be meant for a port.
func (l *loop) objectProblems(k rowgroup.Key) []evidence.ObjectProblem {
	pod := l.source.Pod(k.Namespace(), k.Pod())
	if pod == nil { // A pod whose ADD has failed may lack a grant.
		return l.describeProblems(l.state.GrantProblemsFor(k, nil))
	}
	return slices.Concat(l.describeProblems(l.policyProblems(k, pod.Labels)), l.describeProblems(l.state.GrantProblemsFor(k, pod.Labels)))
}

func (l *loop) policyProblems(k rowgroup.Key, podLabels map[string]string) (problems []problem.Problem) {
	for o, namesNetwork := range l.state.PoliciesMeantFor(k, podLabels) {
		for reason, message := range l.problems.Messages(o) {
			isAboutOtherNetwork := namesNetwork && reason == ReasonNetworkUnusable
			if !isAboutOtherNetwork {
				problems = append(problems, problem.New(o, reason, message))
			}
		}
	}
	return problems
}

func (l *loop) describeProblems(problems []problem.Problem) (described []evidence.ObjectProblem) {
	slices.SortStableFunc(problems, func(a, b problem.Problem) int {
		return cmp.Or(a.Object.Compare(b.Object), cmp.Compare(a.Reason, b.Reason))
	})
	for _, p := range problems[:min(len(problems), maxObjectProblems)] {
		described = append(described, l.state.DescribeProblem(p.Object, p.Reason, plaintext.Line(p.Message)))
	}
	return described
}

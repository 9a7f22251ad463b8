// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"maps"
	"regexp"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// nftablesError matches the messages of FiltersNotInstalled that fail an ADD. An ADD tolerates the others, such as those for a
// kernel before 5.16 or for a pod with hostUsers: false. The entries of v0.10.0 have no field for the cause.
var nftablesError = regexp.MustCompile(`write the [^:]+: |nftables: |read nftables chain `)

// namedNodes is how many nodes get a line of their own.
const namedNodes = 10

// filters reports the nodes that have failed to write a pod's rules. v0.10.0 starts the pod in spite of that.
func (a *analysis) filters() {
	pods, messages := map[string][]string{}, map[string]string{}
	for _, p := range a.cluster.AttachedPods {
		if message := p.nftablesError(); message != "" {
			node := p.Pod.Spec.NodeName
			pods[node] = append(pods[node], p.name())
			messages[node] = message
		}
	}
	nodes := slices.Sorted(maps.Keys(pods))
	for _, node := range nodes[:min(len(nodes), namedNodes)] {
		a.found("nftables", "%s can't write the rules of %s: %s", node, plaintext.FirstFew(pods[node], namedPods), messages[node])
	}
	if len(nodes) > 0 {
		a.todo("Repair nftables on %s. Unlike v0.10.0, this version starts no pod whose rules fail with the errors under \"nftables\" "+
			"(docs/reference/events.md#filtersnotinstalled).", plaintext.FirstFew(nodes, namedNodes))
	}
}

// nftablesError returns the message of a problem that would fail the pod's ADD, or "".
func (p AttachedPod) nftablesError() string {
	reports := entryproblem.Node.Read(p.Pod.Annotations[string(podnet.AnnotationKeyOf(p.Pod))])
	for _, nadKey := range slices.Sorted(maps.Keys(reports)) {
		for _, problem := range reports[nadKey].Problems {
			if problem.Reason == podevent.FiltersNotInstalled && nftablesError.MatchString(problem.Message) {
				return problem.Message
			}
		}
	}
	return ""
}

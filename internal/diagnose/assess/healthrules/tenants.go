// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// No tenant may stop the upgrade of a cluster with a typo. So a mistake in a namespace's own objects is listed, but it changes only the
// state of that namespace. A broken upgrade also shows as failing pods, so the reason decides, and not the subject.

// setMistakesApart moves the tenants' mistakes behind the other findings, and returns those others.
func (h *Health) setMistakesApart(c Cluster) (faults []finding.Finding) {
	if c.Namespace != "" {
		return h.Findings
	}
	users := c.usersOfNADs()
	namespaces := sets.New[string]()
	var mistakes []finding.Finding
	for _, f := range h.Findings {
		if !isTenantsMistake(f, users) {
			faults = append(faults, f)
			continue
		}
		mistakes = append(mistakes, f)
		namespaces.Insert(c.namespacesThatShow(f)...)
	}
	h.Findings = append(append(h.Findings[:0], faults...), mistakes...)
	h.Mistakes = len(mistakes)
	h.NamespacesWithMistakes = sets.List(namespaces)
	return faults
}

// Apart returns one copy with only the findings that decide the state, and one with only the tenants' mistakes.
func (h Health) Apart() (faults, mistakes Health) {
	faults, mistakes = h, h
	first := len(h.Findings) - h.Mistakes
	faults.Findings, mistakes.Findings = h.Findings[:first], h.Findings[first:]
	return faults, mistakes
}

// isTenantsMistake reports whether a fault is in what a namespace's users have written. users has the namespaces whose workloads are
// attached to each NAD. What has been accepted before may be rejected by the fault of a new version, or of a new setting.
func isTenantsMistake(f finding.Finding, users map[string]sets.Set[string]) bool {
	hasRemedy := func(name string) bool {
		return slices.ContainsFunc(f.Remedies, func(r finding.Remedy) bool { return r.Name == name })
	}
	namespaces := users[podnet.NADName(f.Subject.Network)]
	switch {
	case f.Subject.Namespace == "", f.Subject.Kind == finding.Network && len(namespaces) > 0:
		return false
	case f.Reason == podevent.NoNodeForNetwork: // If no node at all offers the network, its NAD has a finding too.
		return f.Subject.Kind == finding.Workload
	case hasRemedy(finding.UseSharedNetwork):
		return !namespaces.Has(f.Subject.Namespace)
	}
	return finding.RowOf(f.Reason).Has(finding.TenantInput) || hasRemedy(finding.CorrectRequest)
}

// usersOfNADs returns the namespaces whose workloads are attached to each NAD. The rejection of its NAD puts such a workload at risk,
// so it need not work.
func (c Cluster) usersOfNADs() map[string]sets.Set[string] {
	users := map[string]sets.Set[string]{}
	for _, a := range c.Attachments {
		if !a.Works && a.Address == "" {
			continue
		}
		if users[a.NAD] == nil {
			users[a.NAD] = sets.New[string]()
		}
		users[a.NAD].Insert(a.Pod.Namespace)
	}
	return users
}

// invalidSelections returns a finding for each pod whose networks are unknown, in the order of their names.
func (c Cluster) invalidSelections() (faults []finding.Finding) {
	byName := func(a, b types.NamespacedName) int { return cmp.Compare(a.String(), b.String()) }
	for _, pod := range slices.SortedFunc(maps.Keys(c.InvalidSelections), byName) {
		faults = append(faults, assess.RiskOf(ListedAttachment{Pod: pod}.subject(), podevent.InvalidNetworkSelection, c.InvalidSelections[pod].Error()))
	}
	return faults
}

// namespacesThatShow returns the namespaces whose own health has a mistake. A pod can select a NAD in a namespace that doesn't exist.
func (c Cluster) namespacesThatShow(f finding.Finding) (namespaces []string) {
	if f.Subject.Kind != finding.Network || c.NADs[f.Subject.Network].Ours {
		return []string{f.Subject.Namespace}
	}
	for _, a := range c.Attachments {
		if a.NAD == f.Subject.Network {
			namespaces = append(namespaces, a.Pod.Namespace)
		}
	}
	return namespaces
}

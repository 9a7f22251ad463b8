// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// PrerequisiteHealth is the part of Health that repeats checks of preflight. It doesn't change the state.
type PrerequisiteHealth struct {
	NamespaceIsolation *assess.NamespaceIsolation `json:"namespaceIsolation,omitempty"`
	// Warnings are about settings of the cluster that should be changed, but have caused no known fault.
	Warnings []string `json:"warnings,omitempty"`
	// UncheckedPrerequisites says which of these checks could not be made, and why.
	UncheckedPrerequisites []string `json:"uncheckedPrerequisites,omitempty"`
}

// addPrerequisites must come before the other findings, so that a wrong directory precedes the pods that fail because of it.
func (h *Health) addPrerequisites(c Cluster) {
	p := c.Prerequisites
	if p == nil {
		return
	}
	h.NamespaceIsolation = &p.Isolation
	h.UncheckedPrerequisites = p.Unchecked
	hasWorkingPod := slices.ContainsFunc(c.Attachments, func(a ListedAttachment) bool { return a.Works })
	hasFailedPod := map[string]bool{} // by node
	for _, a := range c.Attachments {
		hasFailedPod[a.Node] = hasFailedPod[a.Node] || slices.ContainsFunc(a.Findings, isFailureBeforeADD)
	}
	isFinding := map[string]bool{} // by the warning that would repeat it
	for _, node := range slices.Sorted(maps.Keys(p.MisplacedPlugins)) {
		switch m := p.MisplacedPlugins[node]; {
		case m.Lookup != assess.LookupSucceeds && hasFailedPod[node]:
			h.Findings = append(h.Findings, m.Finding(node, finding.Outage))
			isFinding[m.Warning()] = true
		case m.Lookup == assess.LookupFails, m.Lookup == assess.LookupMayFail && !hasWorkingPod:
			h.Findings = append(h.Findings, m.Finding(node, finding.AtRisk))
			isFinding[m.Warning()] = true
		case !slices.Contains(h.Warnings, m.Warning()):
			h.Warnings = append(h.Warnings, m.Warning())
		}
	}
	h.Warnings = slices.DeleteFunc(h.Warnings, func(warning string) bool { return isFinding[warning] })
	h.Warnings = append(h.Warnings, p.Warnings...)
}

// isFailureBeforeADD reports whether a pod has failed to start without a word from the node daemon.
func isFailureBeforeADD(f finding.Finding) bool {
	return f.Reason == podevent.FailedCreatePodSandBox
}

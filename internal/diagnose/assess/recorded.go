// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Record is what the API says about one attachment of a pod.
type Record struct {
	Pod    *corev1.Pod
	NADKey string
	// Entry is the zero value if the annotation has none. EntryError says why it can't be read.
	Entry      podnet.Entry
	EntryError error
	// NodeProblems and PortProblems are what the node daemon and the controller find now.
	NodeProblems, PortProblems []entryproblem.Problem
	Audit                      audit.State
	// Events are the warnings on the pod. They only explain the entry, or give advice. The exception is a controller that is
	// too old to write its problems into the entry.
	Events []Event
}

// RecordOf reads what a pod's annotation has beside an entry.
func RecordOf(pod *corev1.Pod, nadKey string, e podnet.Entry) Record {
	annotation := podnet.AnnotationKeyOf(pod).Value(pod)
	return Record{
		Pod: pod, NADKey: nadKey, Entry: e,
		NodeProblems: entryproblem.Trim(entryproblem.Node.Read(annotation)[nadKey].Problems),
		PortProblems: entryproblem.Trim(entryproblem.Controller.Read(annotation)[nadKey].Problems),
		Audit:        audit.Read(annotation)[nadKey],
	}
}

// Recorded returns the findings about an attachment that follow from the API alone.
func Recorded(r Record) []finding.Finding { return r.attachment().recordedFindings() }

func (r Record) attachment() *attachment {
	e := &evidence.Evidence{Question: evidence.Question{Namespace: r.Pod.Namespace, Pod: r.Pod.Name, NADKey: r.NADKey}, Subject: r.Pod}
	return &attachment{Evidence: e, layout: localnet{}, node: r.Pod.Spec.NodeName, record: r, entry: r.Entry, hasEntry: r.Entry.MAC != nil, entryErr: r.EntryError}
}

func (a *attachment) recordedFindings() (findings []finding.Finding) {
	for _, p := range slices.Concat(a.record.NodeProblems, a.record.PortProblems) {
		if p.Reason == podevent.NICUnplugged {
			return []finding.Finding{a.problemFinding(p)} // The guest needs nothing of this NIC.
		}
		if !a.isOutdated(p) {
			findings = append(findings, a.problemFinding(p))
		}
	}
	findings = append(findings, a.eventFindings()...)
	if a.entryErr != nil {
		findings = append(findings, a.newFinding(podevent.InvalidAnnotation, a.entryErr.Error()))
	}
	findings = append(findings, a.rejectedClaims()...)
	return a.withMissingLease(a.underAudit(findings))
}

// problemFinding returns the finding for a problem that a daemon has written into the entry.
func (a *attachment) problemFinding(p entryproblem.Problem) finding.Finding {
	if leaserules.IsAboutDHCPClient(p) {
		return a.dhcpClientFinding(p)
	}
	f := a.newFinding(p.Reason, p.Message)
	if j, isMeasured := siterules.JudgementIn(p); isMeasured {
		f = j.Explain(f)
	}
	if p.IsOwn {
		f.Subject = a.subject(finding.Workload)
	}
	if p.AtRisk {
		f.Impact = finding.AtRisk
	}
	if p.Advisory {
		f.Impact = finding.Advice
	}
	return f
}

// isRecorded reports whether the entry has a problem with this reason.
func (a *attachment) isRecorded(reason string) bool {
	hasReason := func(p entryproblem.Problem) bool { return p.Reason == reason }
	return slices.ContainsFunc(a.record.NodeProblems, hasReason) || slices.ContainsFunc(a.record.PortProblems, hasReason)
}

// newFinding returns a finding with one observation, and with the usual meaning of its reason.
func (a *attachment) newFinding(reason, observation string) finding.Finding {
	row := finding.RowOf(reason)
	return finding.Finding{
		Subject: a.subject(row.Subject), Reason: reason, Impact: a.impactOf(reason),
		Observations: []finding.Observation{{Text: observation}},
		Remedies:     []finding.Remedy{{Text: row.Step()}},
	}
}

// impactOf returns the impact of a fault. What only puts a running workload at risk keeps a new one from starting.
func (a *attachment) impactOf(reason string) finding.Impact {
	impact := finding.RowOf(reason).Impact
	if impact == finding.AtRisk && a.isStarting() || reason == podevent.RenewalNotSent && !a.hasUsableAddress() {
		return finding.Outage
	}
	return impact
}

// isStarting reports whether the pod is waiting for the attachment's ADD.
func (a *attachment) isStarting() bool {
	if a.Subject == nil || a.Subject.Status.Phase == corev1.PodRunning && !podend.AwaitsNewSandbox(a.Subject) {
		return false
	}
	if a.Node != nil {
		return !a.Node.Attached
	}
	return a.entry.DHCP.State == "" && len(a.entry.Addrs) == 0
}

// subject returns the attachment, or its segment, node or network.
func (a *attachment) subject(kind finding.Kind) finding.Subject {
	const maxKey = 512 // A pod can select any text, but no NAD has a longer key.
	s := finding.Subject{Kind: kind, Node: a.node, Network: plaintext.Shorten(a.NADKey, maxKey)}
	switch {
	case a.Overlay != nil:
		s.Segment = "layer2 network " + a.Overlay.Network
	case a.PhysicalNetwork != "":
		s.Segment = evidence.SegmentName(a.PhysicalNetwork, a.VLAN)
	}
	switch kind {
	case finding.Workload:
		s.Namespace = a.Namespace
		s.Name = a.Pod
	case finding.Network:
		s.Namespace, s.Name, _ = strings.Cut(podnet.NADName(s.Network), "/")
		if a.Subject != nil && !(finding.IsObjectName(s.Namespace) && finding.IsObjectName(s.Name)) {
			return a.subject(finding.Workload) // These are only the words of the pod's owner.
		}
	}
	return s
}

func hasReason(findings []finding.Finding, reason string) bool {
	return slices.ContainsFunc(findings, func(f finding.Finding) bool { return f.Reason == reason })
}

// CutsOff reports whether a finding shows that no frame of full size passes. The state of a lease never does, since a guest
// may keep its address.
func CutsOff(f finding.Finding) bool {
	return f.Impact == finding.Outage && finding.RowOf(f.Reason).Has(finding.CutsOff)
}

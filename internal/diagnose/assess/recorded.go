// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/siterules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding/objectrules"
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
	// DisabledObservers are those that the node daemon has listed in the entry.
	DisabledObservers observer.Set
	// Events are the warnings on the pod. They only explain the entry, or give advice. The exception is a controller that is
	// too old to write its problems into the entry.
	Events []Event
}

// RecordOf reads what a pod's annotation has beside an entry.
func RecordOf(pod *corev1.Pod, nadKey string, e podnet.Entry) Record {
	return RecordsOf(pod)(nadKey, e)
}

// RecordsOf returns a RecordOf for all entries of a pod, which has parsed the annotation only once.
func RecordsOf(pod *corev1.Pod) func(nadKey string, e podnet.Entry) Record {
	annotation := podnet.AnnotationKeyOf(pod).Value(pod)
	ofNode, ofPort := entryproblem.Node.Read(annotation), entryproblem.Controller.Read(annotation)
	audits, disabled := audit.Read(annotation), observer.DisabledIn(annotation)
	return func(nadKey string, e podnet.Entry) Record {
		return Record{
			Pod: pod, NADKey: nadKey, Entry: e,
			NodeProblems:      entryproblem.Trim(ofNode[nadKey].Problems),
			PortProblems:      entryproblem.Trim(ofPort[nadKey].Problems),
			Audit:             audits[nadKey],
			DisabledObservers: disabled[nadKey],
		}
	}
}

// Recorded returns the findings about an attachment that follow from the API alone.
func Recorded(r Record) []finding.Finding { return r.attachment().recordedFindings() }

func (r Record) attachment() *attachment {
	e := &evidence.Evidence{Question: evidence.Question{Namespace: r.Pod.Namespace, Pod: r.Pod.Name, NADKey: r.NADKey}, Subject: r.Pod}
	return &attachment{Evidence: e, layout: localnet{}, node: r.Pod.Spec.NodeName, record: r, entry: r.Entry, hasEntry: r.Entry.MAC != nil, entryErr: r.EntryError}
}

func (a *attachment) recordedFindings() (findings []finding.Finding) {
	for _, p := range a.record.problems() {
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

// problems returns those of both daemons. That OVN has not installed the port comes last, because the controller may know why.
func (r Record) problems() []entryproblem.Problem {
	i := slices.IndexFunc(r.NodeProblems, isNotInstalled)
	if i < 0 {
		return slices.Concat(r.NodeProblems, r.PortProblems)
	}
	return slices.Concat(r.NodeProblems[:i], r.NodeProblems[i+1:], r.PortProblems, r.NodeProblems[i:i+1])
}

func isNotInstalled(p entryproblem.Problem) bool { return p.Causes == entryproblem.CauseNotInstalled }

// problemFinding returns the finding for a problem that a daemon has written into the entry.
func (a *attachment) problemFinding(p entryproblem.Problem) finding.Finding {
	if leaserules.IsAboutDHCPClient(p) {
		return a.dhcpClientFinding(p)
	}
	f := a.newFinding(p.Reason, p.Message)
	if j, isMeasured := siterules.JudgementIn(p); isMeasured {
		f = j.Explain(f)
	}
	if isNotInstalled(p) {
		f.Observations[0].Text = "OVN has not installed the port: " + p.Message
		f.Remedies = []finding.Remedy{{Text: a.usualRemedy(podevent.PortNotBound)}}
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
		Remedies:     []finding.Remedy{{Text: a.usualRemedy(reason)}},
	}
}

// usualRemedy returns the remedy of a reason for this kind of workload.
func (a *attachment) usualRemedy(reason string) string {
	row := finding.RowOf(reason)
	if a.Subject != nil && podnet.VMName(a.Subject) != "" {
		row = row.ForGuest()
	}
	return row.Step()
}

// impactOf returns the impact of a fault. What only puts a running workload at risk keeps a new one from starting.
func (a *attachment) impactOf(reason string) finding.Impact {
	impact := finding.RowOf(reason).Impact
	if slices.ContainsFunc(a.record.PortProblems, func(p entryproblem.Problem) bool { return p.Reason == reason && p.AtRisk }) {
		impact = finding.AtRisk
	}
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
		s.Segment = a.Overlay.Segment().Topology() + " network " + a.Overlay.Network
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

// RelatedObjects is what the API says about an attachment's NAD, daemons and policies.
type RelatedObjects struct {
	// LacksNAD says that the NAD doesn't exist, which keeps the pod from getting a sandbox.
	LacksNAD bool
	// NADRefusal says why the NAD is rejected for new attachments.
	NADRefusal error
	// Daemons is nil if nothing is known about their pods.
	Daemons *Daemons
	// Policies are those that select the attachment, and InvalidPolicies the problems of some of them. Without such a
	// problem, Policies may be empty.
	Policies        []evidence.Policy
	InvalidPolicies []evidence.ObjectProblem
	// UnreportedPolicies are the problems of further invalid ones, which have no condition. Some clusters' CRD has no status.
	UnreportedPolicies []evidence.ObjectProblem
	// LacksEntry says that the pod's annotation has no entry for the attachment.
	LacksEntry bool
	// Now tells how long such a pod has been waiting.
	Now time.Time
	// HasNoKubelet says that nobody reports a failed ADD in an Event.
	HasNoKubelet bool
	// Placement is nil unless the pod AwaitsPlacement.
	Placement *evidence.Placement
}

// OfRelatedObjects returns the findings that an attachment's NAD, daemons and policies add to those that are Recorded.
func OfRelatedObjects(pod *corev1.Pod, nadKey string, s RelatedObjects, recorded []finding.Finding) (findings []finding.Finding) {
	read := sync.OnceValue(func() *attachment { // Most attachments never need their entry parsed again.
		e, _, _ := podnet.AnnotationKeyOf(pod).Entry(pod, nadKey) // Recorded reports an unreadable one.
		a := Record{Pod: pod, NADKey: nadKey, Entry: e}.attachment()
		a.daemons = s.Daemons
		return a
	})
	add := func(reason, observation string) { findings = append(findings, read().newFinding(reason, observation)) }
	if s.LacksNAD {
		add(podevent.NetworkNotFound, fmt.Sprintf("NetworkAttachmentDefinition %s does not exist", podnet.NADName(nadKey)))
		return findings
	}
	if s.NADRefusal != nil && (slices.ContainsFunc(recorded, IsFault) || read().isStarting()) {
		add(podevent.InvalidNetworkConfig, s.NADRefusal.Error())
	}
	for _, p := range s.Daemons.problemsBehind(pod.Spec.NodeName, recorded) {
		p.Subject = read().subject(finding.Node)
		p.Impact = cmp.Or(p.Impact, read().impactOf(p.Reason))
		if slices.ContainsFunc(recorded, p.showsOutage) {
			p.Impact = finding.Outage
		}
		findings = append(findings, p.Finding)
	}
	if s.Placement != nil {
		findings = append(findings, read().placementFindings(s.Placement)...)
	}
	findings = append(findings, s.blockingPolicies(pod)...)
	if s.LacksEntry && !slices.ContainsFunc(recorded, IsFault) {
		if r, isCertain := read().neverAttached(s.Now); isCertain {
			findings = append(findings, read().complete(Results{r})[0].Finding)
		}
	}
	isExplained := len(findings) > 0 || slices.ContainsFunc(recorded, IsFault)
	if s.HasNoKubelet && !isExplained && s.LacksEntry { // A failed ADD removes its entry.
		add(podevent.NotAttached, "the CNI ADD has failed or is yet to come; trace shows its error")
	}
	return findings
}

// blockingPolicies returns a finding for each invalid policy that leaves a pod without traffic in some direction.
func (s RelatedObjects) blockingPolicies(pod *corev1.Pod) (findings []finding.Finding) {
	invalid := s.InvalidPolicies
	if s.Daemons.MayControl(pod.Spec.NodeName) { // Otherwise OVN may not have them yet.
		invalid = slices.Concat(invalid, s.UnreportedPolicies)
	}
	for _, p := range invalid {
		closed := directionsClosedBy(p, s.Policies)
		if len(closed) == 0 {
			continue
		}
		r := Result{Finding: objectrules.OfObject(p)}.withImpact(finding.Outage)
		r = r.alsoSeen("it selects pod %s, and no other policy allows any %s", pod.Name, strings.Join(closed, " or "))
		findings = append(findings, r.Finding)
	}
	return findings
}

// WithListed adds to the conclusion of a trace that could not ask the daemons those findings of status that it lacks.
// It removes those that status no longer trusts, and those that only miss the ADD if status knows why.
func WithListed(traced, listed []finding.Finding) []finding.Finding {
	hasOutage := slices.ContainsFunc(listed, func(f finding.Finding) bool { return f.Impact == finding.Outage })
	traced = slices.DeleteFunc(slices.Clone(traced), func(f finding.Finding) bool {
		onlyLacksAdd := f.Reason == podevent.PodStarting || finding.RowOf(f.Reason).Place == finding.PlaceCall
		return onlyLacksAdd && hasOutage || LacksNodeDaemon(listed) && isNodeReport(f) && !hasReason(listed, f.Reason)
	})
	all := slices.Clone(traced)
	for _, f := range listed {
		if !hasReason(traced, f.Reason) {
			all = append(all, f)
		}
	}
	SortFindings(all)
	return all
}

// IsFault reports whether a finding is an outage or a risk.
func IsFault(f finding.Finding) bool { return f.Impact != finding.Advice }

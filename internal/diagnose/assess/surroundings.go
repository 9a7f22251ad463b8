// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Surroundings is what the API says about an attachment's NAD and daemons.
type Surroundings struct {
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

// Around returns the findings that an attachment's surroundings add to those that are Recorded.
func Around(pod *corev1.Pod, nadKey string, s Surroundings, recorded []finding.Finding) (findings []finding.Finding) {
	read := sync.OnceValue(func() *attachment { // Most attachments never need their entry parsed again.
		e, _, _ := podnet.AnnotationKeyOf(pod).Entry(pod, nadKey) // Recorded reports an unreadable one.
		return Record{Pod: pod, NADKey: nadKey, Entry: e}.attachment()
	})
	add := func(reason, observation string) { findings = append(findings, read().newFinding(reason, observation)) }
	if s.LacksNAD {
		add(podevent.NetworkNotFound, fmt.Sprintf("NetworkAttachmentDefinition %s does not exist", podnet.NADName(nadKey)))
		return findings
	}
	if s.NADRefusal != nil && (slices.ContainsFunc(recorded, IsFault) || read().isStarting()) {
		add(podevent.InvalidNetworkConfig, s.NADRefusal.Error())
	}
	for _, p := range s.Daemons.problems(pod.Spec.NodeName) {
		p.Subject = read().subject(finding.Node)
		p.Impact = read().impactOf(p.Reason)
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
func (s Surroundings) blockingPolicies(pod *corev1.Pod) (findings []finding.Finding) {
	invalid := s.InvalidPolicies
	if s.Daemons.MayControl(pod.Spec.NodeName) { // Otherwise OVN may not have them yet.
		invalid = slices.Concat(invalid, s.UnreportedPolicies)
	}
	for _, p := range invalid {
		closed := directionsClosedBy(p, s.Policies)
		if len(closed) == 0 {
			continue
		}
		r := Result{Finding: OfObject(p)}.withImpact(finding.Outage)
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

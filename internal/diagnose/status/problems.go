// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Problem is something that was reported on a pod, or that follows from its annotation.
type Problem struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Time is when the problem was last reported, zero if that is not known.
	Time time.Time `json:"time,omitzero"`
	// Advisory says that the problem is not known to keep the attachment from working.
	Advisory bool `json:"advisory,omitempty"`
}

// AddFindings adds findings to the attachment, and a Problem for each. Causes come before their consequences.
func (a *Attachment) AddFindings(findings []finding.Finding) {
	a.Audit.reconsider(findings)
	for _, f := range findings {
		p := Problem{Reason: f.Reason, Message: f.Message(), Advisory: f.Impact == finding.Advice}
		if len(f.Observations) > 0 {
			p.Time = f.Observations[0].Time
		}
		a.Findings = append(a.Findings, f)
		if f.Subject.Kind == finding.Node {
			a.AddDaemonProblems([]Problem{p})
			continue
		}
		a.Problems = append(a.Problems, p)
	}
	a.sortProblems()
}

// sortProblems puts the findings, and their problems, into the order that all commands have. Problems without a finding come last.
func (a *Attachment) sortProblems() {
	assess.SortFindings(a.Findings)
	position := func(p Problem) int {
		i := slices.IndexFunc(a.Findings, func(f finding.Finding) bool { return f.Reason == p.Reason && f.Message() == p.Message })
		if i < 0 {
			return len(a.Findings)
		}
		return i
	}
	slices.SortStableFunc(a.Problems, func(x, y Problem) int { return position(x) - position(y) })
}

// MaxProblems is how many problems are kept of all pods together.
const MaxProblems = 10000

// Problems has what was reported on pods. It keeps only the latest problem of each reason and network, since a
// container runtime can report hundreds of failures. The zero value is ready for use.
type Problems struct {
	// Dropped is true if there were more than MaxProblems. The caller sets Unread if it can't read all Events.
	Dropped, Unread bool

	byPod map[types.UID][]assess.Event
	kept  int
}

// EventsOf returns the Events that count for a pod.
func (all *Problems) EventsOf(pod *corev1.Pod) []assess.Event {
	return assess.EventsIn(pod.Namespace, all.byPod[podnet.UID(pod)])
}

// Add adds what an Event of type Warning says about a pod. It drops what would exceed MaxProblems.
func (all *Problems) Add(e *corev1.Event) {
	p, pod := assess.EventOf(e), e.InvolvedObject.UID
	of := all.byPod[pod]
	i := slices.IndexFunc(of, p.Replaces)
	switch {
	case i >= 0:
		if !p.Time.Before(of[i].Time) {
			of[i] = p
		}
	case all.kept == MaxProblems:
		all.Dropped = true
	default:
		if all.byPod == nil {
			all.byPod = map[types.UID][]assess.Event{}
		}
		all.byPod[pod] = append(of, p)
		all.kept++
	}
}

// Forget removes the problems of a pod.
func (all *Problems) Forget(pod types.UID) {
	all.kept -= len(all.byPod[pod])
	delete(all.byPod, pod)
}

func (a Attachment) isOnlyAtRiskOf(reason string) bool {
	return slices.ContainsFunc(a.Findings, func(f finding.Finding) bool { return f.Reason == reason && f.Impact == finding.AtRisk })
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Problem is something that was reported on a pod, or that follows from its annotation.
type Problem struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Time is when the problem was last reported, zero if that is not known.
	Time time.Time `json:"time,omitzero"`
	// Advisory says that the problem is not known to keep the attachment from working.
	Advisory bool `json:"advisory,omitempty"`

	origin  origin
	network string // the one that the node daemon has named
	facts   string // the Event's podevent.FactsAnnotation
}

// isAbout reports whether a reported problem concerns the attachment with this NAD key.
func (p Problem) isAbout(nadKey string) bool {
	return podevent.Problem{Reason: p.Reason, Message: p.Message, Facts: p.facts}.IsAboutAttachment(nadKey)
}

// replaces reports whether two Events are about the same problem. The node daemon reports on one attachment at a time.
func (p Problem) replaces(other Problem) bool {
	if other.Reason != p.Reason || other.network != p.network {
		return false
	}
	if p.origin != node || p.facts == "" || other.facts == "" {
		return true
	}
	return podevent.Problem{Facts: p.facts}.Attachment() == podevent.Problem{Facts: other.facts}.Attachment()
}

// origin says who has created an Event, and so how far it tells the present state.
type origin int

const (
	// olderController withdraws its Events, unless it restarts. Nothing else shows its problems.
	olderController origin = iota
	// recordingController has its present problems in the pod's annotation.
	recordingController
	// node stands for the node daemon and the kubelet, which never withdraw an Event.
	node
	// annotationEntry stands for a problem that is not from an Event, and exists now.
	annotationEntry
)

func originOf(e *corev1.Event) origin {
	switch {
	case e.Source.Component == podevent.NodeComponent, e.Reason == podevent.FailedCreatePodSandBox:
		return node
	case entryproblem.IsAdvisory(e.Reason) && e.Annotations[podevent.AdviceRecordedAnnotation] == "":
		return olderController
	case e.Annotations[podevent.RecordedAnnotation] != "":
		return recordingController
	}
	return olderController
}

// MaxProblems is how many problems are kept of all pods together.
const MaxProblems = 10000

// maxMessage limits how much of an Event's message is kept, in bytes.
const maxMessage = 300

// maxFacts is the length of the longest annotation with facts that is kept, in bytes.
const maxFacts = 1000

// Problems has what was reported on pods. It keeps only the latest problem of each reason and network, since a
// container runtime can report hundreds of failures. The zero value is ready for use.
type Problems struct {
	// Dropped is true if there were more than MaxProblems. The caller sets Unread if it can't read all Events.
	Dropped, Unread bool

	byPod map[types.UID][]Problem
	kept  int
}

// Add adds what an Event of type Warning says about a pod. It drops what would exceed MaxProblems.
func (all *Problems) Add(e *corev1.Event) {
	p, pod := problemOf(e), e.InvolvedObject.UID
	of := all.byPod[pod]
	i := slices.IndexFunc(of, p.replaces)
	switch {
	case i >= 0:
		if !p.Time.Before(of[i].Time) {
			of[i] = p
		}
	case all.kept == MaxProblems:
		all.Dropped = true
	default:
		if all.byPod == nil {
			all.byPod = map[types.UID][]Problem{}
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

// problemOf returns what an Event of type Warning says.
func problemOf(e *corev1.Event) Problem {
	message := strings.Clone(e.Message[:min(len(e.Message), maxMessage)]) // so that the rest is not kept
	message = strings.ToValidUTF8(message, "")
	p := Problem{Reason: e.Reason, Message: message, Time: e.LastTimestamp.UTC(), origin: originOf(e), network: networkOf(e, message)}
	if facts := e.Annotations[podevent.FactsAnnotation]; len(facts) <= maxFacts {
		p.facts = facts
	}
	return p
}

// networkOf returns the network that an Event is about; "" if it names none. The node daemon reports on one
// network at a time, and the controller on all. message is the part of the Event's message that is kept.
func networkOf(e *corev1.Event, message string) string {
	if e.Source.Component != podevent.NodeComponent {
		return ""
	}
	if network, ok := e.Annotations[podevent.NetworkAnnotation]; ok {
		return strings.Clone(network[:min(len(network), maxMessage)])
	}
	return podevent.NetworkInMessage(message)
}

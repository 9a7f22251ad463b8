// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Problem is something that was reported on a pod, or that follows from its annotation.
type Problem struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Time is when the problem was last reported, zero if that is not known.
	Time time.Time `json:"time,omitzero"`

	network string // the one that the node daemon has named
}

// MaxProblems is how many problems are kept of all pods together.
const MaxProblems = 10000

// maxMessage limits how much of an Event's message is kept, in bytes.
const maxMessage = 300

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
	i := slices.IndexFunc(of, func(other Problem) bool { return other.Reason == p.Reason && other.network == p.network })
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
	return Problem{Reason: e.Reason, Message: message, Time: e.LastTimestamp.UTC(), network: networkOf(e, message)}
}

// networkOf returns the network that an Event is about; "" if it names none. The node daemon reports on one
// network at a time, and the controller on all. message is the part of the Event's message that is kept.
func networkOf(e *corev1.Event, message string) string {
	if e.Source.Component != "ovn-dhcp-ipam-node" {
		return ""
	}
	if network, ok := e.Annotations[podevent.NetworkAnnotation]; ok {
		return strings.Clone(network[:min(len(network), maxMessage)])
	}
	// Daemons that predate the annotation have the name after this word in all their messages.
	_, rest, _ := strings.Cut(message, "network ")
	name, _, _ := strings.Cut(rest, " ")
	return strings.TrimRight(name, ":;,")
}

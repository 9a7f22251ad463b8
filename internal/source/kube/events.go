// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// report holds the problems of an object. Both maps are keyed by reason.
type report struct {
	messages    map[string]string
	annotations map[string]map[string]string
}

// aggregationKey keeps client-go from combining Events that have annotations, because a combined Event has none. Equal
// Events are still counted as one, and the limit on the rate of an object's Events still applies.
func aggregationKey(e *corev1.Event) (group, member string) {
	group, member = record.EventAggregatorByReasonFunc(e)
	if len(e.Annotations) > 0 {
		return group + member, member
	}
	return group, member
}

// maxEventMessage is the API's limit for the message of an Event.
const maxEventMessage = 1024

// Report creates an Event for each problem of an object that is new or has a new message, and one of
// type Normal for each that is over. A pod's problem also gets them on the pod's virtual machine.
// Problems that last are reported again before Kubernetes deletes their Events. Policies and QoS get a
// condition as well.
func (s *Source) Report(ctx context.Context, kind, namespace, name string, problems map[string]string) error {
	return s.AnnotatedReport(ctx, kind, namespace, name, problems, nil)
}

// AnnotatedReport implements controller.AnnotatedReporter.
func (s *Source) AnnotatedReport(_ context.Context, kind, namespace, name string, problems map[string]string, annotations map[string]map[string]string) error {
	o := objectName{kind, cache.NewObjectName(namespace, name)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(problems) == 0 && s.reported[o].messages == nil && kind == "Pod" {
		return nil // as for nearly all pods after a start
	}
	s.SetProblems(kind, namespace, name, problems)
	tell := s.teller(o)
	if tell == nil {
		delete(s.reported, o)
		return nil // nobody looks for the events of an object that is gone
	}
	before := s.reported[o]
	old := before.messages
	if len(problems) == 0 {
		delete(s.reported, o)
	} else {
		s.reported[o] = report{problems, annotations}
		s.lasting.AddAfter(o, againAfter+rand.N(againSpread))
	}
	for reason, message := range problems {
		if old[reason] != message {
			tell(corev1.EventTypeWarning, reason, message, annotations[reason])
		}
	}
	for reason := range old {
		if _, present := problems[reason]; !present {
			tell(corev1.EventTypeNormal, reason, s.endOf(o, podevent.NewProblem(reason, old[reason], before.annotations[reason])), nil)
		}
	}
	return nil
}

// endOf returns the message for a problem that is no longer found. The undo of a failed ADD repairs nothing.
func (s *Source) endOf(o objectName, p podevent.Problem) string {
	if pod := s.Pod(o.Namespace, o.Name); o.kind == "Pod" && pod != nil {
		networks, err := s.annotation.Parse(s.annotation.Value(pod))
		if err == nil && p.Attachment() != "" && !slices.ContainsFunc(networks.Keys(), p.IsAboutAttachment) {
			return "the attachment was removed, so this problem is no longer checked"
		}
	}
	return "this problem is over"
}

// teller returns a function that creates Events on an object, and on the virtual machine of a pod. It returns nil
// if the object is gone.
func (s *Source) teller(o objectName) func(eventType, reason, message string, annotations map[string]string) {
	object, err := meta.Accessor(s.get(o.kind, o.Namespace, o.Name))
	if err != nil {
		return nil
	}
	ref := &corev1.ObjectReference{APIVersion: "v1", Kind: o.kind, Namespace: o.Namespace, Name: o.Name, UID: podnet.UID(object)}
	if u := s.Object(o.kind, o.Namespace, o.Name); u != nil {
		ref.APIVersion = u.GetAPIVersion()
	}
	if o.kind == "Namespace" {
		ref.Namespace = o.Name // else the Event would be in the namespace "default"
	}
	machine := virtualMachineOf(object)
	return func(eventType, reason, message string, annotations map[string]string) {
		message = plaintext.Shorten(plaintext.Escape(message), maxEventMessage)
		s.recorder.AnnotatedEventf(ref, annotations, eventType, reason, "%s", message)
		if machine != nil {
			s.recorder.AnnotatedEventf(machine, annotations, eventType, reason, "%s", message)
		}
	}
}

// Kubernetes deletes an Event an hour after its last change, by default. So an object's problems are reported again
// after 20 to 30 minutes, as long as they last. That is done for one object at a time, with a pause after each.
const (
	againAfter  = 20 * time.Minute
	againSpread = 10 * time.Minute
	againPause  = 100 * time.Millisecond
)

// reportAgain reports problems that last, until ctx ends. Where the Event still exists, the recorder raises its count.
func (s *Source) reportAgain(ctx context.Context) error {
	context.AfterFunc(ctx, s.lasting.ShutDown)
	for {
		o, ended := s.lasting.Get()
		if ended || ctx.Err() != nil {
			return ctx.Err()
		}
		s.mu.Lock()
		if problems, tell := s.reported[o], s.teller(o); tell != nil && len(problems.messages) > 0 {
			for reason, message := range problems.messages {
				tell(corev1.EventTypeWarning, reason, message, problems.annotations[reason])
			}
			s.lasting.AddAfter(o, againAfter+rand.N(againSpread))
		}
		s.mu.Unlock()
		_ = backoff.Sleep(ctx, againPause)
		s.lasting.Done(o)
	}
}

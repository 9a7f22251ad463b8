// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package starts remembers the workloads of a node whose ADD fails. Such an ADD leaves no record, and the runtime follows it with
// a DEL and another ADD, so the calls alone don't tell how many workloads are waiting.
package starts

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/lru"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/podend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/startrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// checkInterval is the time between two looks at a pod whose ADD is not being repeated. No watch reports a pod's removal.
	checkInterval = 15 * time.Second
	// maxAge is how long a failure counts without a further ADD. The runtime has given up then, or no longer calls this plugin.
	maxAge = 20 * time.Minute
	// maxNetworks is how many working networks are remembered.
	maxNetworks = 1000
)

// Add identifies an ADD.
type Add struct {
	Subject finding.Subject
	// UID is empty if the runtime doesn't pass it.
	UID    types.UID
	IfName string
	Began  time.Time
}

// Failure says how an ADD has failed.
type Failure struct {
	// Finding is the zero value if the ADD has ended before it could find anything out.
	Finding finding.Finding
	// IsWaiting says that the ADD is still under way.
	IsWaiting bool
	// InvalidRequest is as in startrules.FailedStart.
	InvalidRequest bool
	// Exchange is nil unless the ADD has asked for a lease in vain.
	Exchange *evidence.Exchange
}

func (a Add) pod() types.NamespacedName {
	return types.NamespacedName{Namespace: a.Subject.Namespace, Name: a.Subject.Name}
}

// failure is the last failed ADD of a pod.
type failure struct {
	add   Add
	facts startrules.FailedStart
	// reasonSince is when the ADDs began to fail for facts.Reason.
	reasonSince time.Time
	// reported is the failure for which Failed has last asked for an Event, at reportedAt.
	reported   Failure
	reportedAt time.Time
}

// network is a NAD on a segment.
type network struct{ nad, segment string }

func networkOf(s finding.Subject) network { return network{podnet.NADName(s.Network), s.Segment} }

// Tracker has the failed starts of a node. It is safe for concurrent use.
type Tracker struct {
	getPod func(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	worked *lru.Cache // its keys are networks

	mu       sync.Mutex
	failures map[types.NamespacedName]failure
}

// NewTracker returns a Tracker that asks getPod whether a pod still exists.
func NewTracker(getPod func(ctx context.Context, namespace, name string) (*corev1.Pod, error)) *Tracker {
	return &Tracker{getPod: getPod, worked: lru.New(maxNetworks), failures: map[types.NamespacedName]failure{}}
}

// Failed records a failed or waiting ADD. It returns since when the pod has been failing for that reason, and whether an Event is
// due. An ADD that waits knows less than one that has ended, so it doesn't replace that one.
func (t *Tracker) Failed(add Add, how Failure) (since time.Time, isNews bool) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	f, ok := t.failures[add.pod()]
	if !ok || f.add.UID != add.UID || f.add.Subject != add.Subject {
		f = failure{facts: startrules.FailedStart{Subject: add.Subject, Since: now}}
	}
	if how.IsWaiting && !f.reportedAt.IsZero() && !f.reported.IsWaiting {
		return f.reasonSince, false
	}
	f.add = add
	f.facts.Time = now
	if reason := how.Finding.Reason; reason != "" && reason != f.facts.Reason {
		f.facts.Reason = reason
		f.reasonSince = now
	}
	f.facts.InvalidRequest = how.InvalidRequest
	f.facts.LacksLease = how.Exchange != nil && how.Exchange.Mismatch == ""
	f.facts.IgnoredBy = netip.Addr{}
	if how.Exchange != nil && how.Exchange.Unanswered != nil {
		f.facts.IgnoredBy = how.Exchange.Unanswered.AnsweringServer
	}
	isNews = how.Finding.Reason != "" && (!how.isLike(f.reported) || now.Sub(f.reportedAt) >= evidence.AddEventInterval)
	if isNews {
		f.reported = how
		f.reportedAt = now
	}
	t.failures[add.pod()] = f
	return f.reasonSince, isNews
}

// isLike reports whether an Event about another failure would tell a reader the same. The counts and times in errors always differ.
func (f Failure) isLike(other Failure) bool {
	isSameRequest := !f.InvalidRequest || f.Finding.Message() == other.Finding.Message()
	return f.Finding.Reason == other.Finding.Reason && f.Finding.Advice() == other.Finding.Advice() && f.IsWaiting == other.IsWaiting && isSameRequest
}

// Succeeded records a successful ADD. The pod's failure on another interface remains, since each retry adds all interfaces again.
func (t *Tracker) Succeeded(add Add) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.failures[add.pod()]; old.add.IfName == add.IfName || old.add.UID != add.UID {
		delete(t.failures, add.pod())
	}
	for pod, f := range t.failures {
		if f.add.Subject.Segment == add.Subject.Segment && add.Began.After(f.facts.Since) {
			f.facts.Overtaken = true
			t.failures[pod] = f
		}
	}
}

// Leased records that a workload has a lease.
func (t *Tracker) Leased(workload finding.Subject) { t.worked.Add(networkOf(workload), nil) }

// List returns the workloads whose last ADD has failed.
func (t *Tracker) List() []startrules.FailedStart {
	var starts []startrules.FailedStart
	for _, f := range t.olderThan(0) {
		_, f.facts.NetworkHasWorked = t.worked.Get(networkOf(f.add.Subject))
		starts = append(starts, f.facts)
	}
	return starts
}

// WithoutLease returns the workloads on a segment whose last ADD has asked for a lease in vain.
func (t *Tracker) WithoutLease(on state.Segment) []startrules.FailedStart {
	return slices.DeleteFunc(t.List(), func(start startrules.FailedStart) bool {
		return !start.LacksLease || start.Subject.Segment != bynetwork.SegmentName(on)
	})
}

// IgnoringServer returns the DHCP server that has answered others during the last failed ADD on a segment, if that was recent.
func (t *Tracker) IgnoringServer(on state.Segment) (server netip.Addr) {
	const longestRetry = 2 * time.Minute
	newest := time.Now().Add(-longestRetry)
	for _, start := range t.WithoutLease(on) {
		if start.Time.After(newest) {
			newest = start.Time
			server = start.IgnoredBy
		}
	}
	return server
}

// Run forgets the failures of pods that no longer wait, until ctx ends.
func (t *Tracker) Run(ctx context.Context) error {
	for {
		if err := backoff.Sleep(ctx, checkInterval); err != nil {
			return err
		}
		for _, f := range t.olderThan(checkInterval) {
			if time.Since(f.facts.Time) > maxAge || t.isPodGone(ctx, f.add) {
				t.forget(f)
			}
		}
	}
}

func (t *Tracker) olderThan(age time.Duration) (old []failure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.failures {
		if time.Since(f.facts.Time) >= age {
			old = append(old, f)
		}
	}
	return old
}

// isPodGone reports whether an ADD's pod is known to be gone, replaced or ending.
func (t *Tracker) isPodGone(ctx context.Context, add Add) bool {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	pod, err := t.getPod(ctx, add.Subject.Namespace, add.Subject.Name)
	if err != nil {
		return apierrors.IsNotFound(err)
	}
	return podend.Begun(pod) || add.UID != "" && add.UID != podnet.UID(pod)
}

// forget removes a failure, unless a newer one has replaced it.
func (t *Tracker) forget(f failure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failures[f.add.pod()].add == f.add {
		delete(t.failures, f.add.pod())
	}
}

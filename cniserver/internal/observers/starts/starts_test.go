// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package starts

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func newAdd(pod, ifname, segment string) Add {
	return Add{Subject: finding.Subject{Name: pod, Network: "shop/lan", Segment: segment}, UID: "uid", IfName: ifname, Began: time.Now()}
}

func wantWaiting(t *testing.T, tracker *Tracker, want ...string) {
	t.Helper()
	var got []string
	for _, s := range tracker.List() {
		got = append(got, s.Subject.Name)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Fatalf("%q are waiting, want %q", got, want)
	}
}

func TestRetriesCountOnce(t *testing.T) {
	tracker := NewTracker(nil)
	for range 40 {
		tracker.Failed(newAdd("web", "net2", "20"), Failure{})
		tracker.Succeeded(newAdd("web", "net1", "10"))
		wantWaiting(t, tracker, "web")
	}
	tracker.Succeeded(newAdd("web", "net2", "20"))
	wantWaiting(t, tracker)
}

func TestOnlyLaterAddsOnTheSegmentOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := NewTracker(nil)
		earlier := newAdd("earlier", "net1", "10")
		tracker.Failed(newAdd("web", "net1", "10"), Failure{})
		time.Sleep(time.Second)
		elsewhere := newAdd("elsewhere", "net1", "20")
		tracker.Succeeded(earlier)
		tracker.Succeeded(elsewhere)
		tracker.Leased(elsewhere.Subject)
		if got := tracker.List()[0]; got.Overtaken || got.NetworkHasWorked {
			t.Errorf("after unrelated ADDs: %+v", got)
		}
		later := newAdd("later", "net1", "10")
		tracker.Succeeded(later)
		tracker.Leased(later.Subject)
		tracker.Failed(newAdd("web", "net1", "10"), Failure{})
		if got := tracker.List()[0]; !got.Overtaken || !got.NetworkHasWorked {
			t.Errorf("after a later ADD and a retry: %+v", got)
		}
	})
}

// podAsNamed returns a pod that is what its name says.
func podAsNamed(_ context.Context, _, name string) (*corev1.Pod, error) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: "uid"}}
	switch name {
	case "gone":
		return nil, apierrors.NewNotFound(corev1.Resource("pods"), name)
	case "unreadable":
		return nil, errors.New("the API is down")
	case "replaced":
		pod.UID = "another"
	case "ending":
		pod.DeletionTimestamp = new(metav1.Now())
	case "failed":
		pod.Status.Phase = corev1.PodFailed
	}
	return pod, nil
}

func TestPodsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := NewTracker(podAsNamed)
		go func() { _ = tracker.Run(t.Context()) }()
		for _, pod := range []string{"gone", "unreadable", "replaced", "ending", "failed", "waiting"} {
			tracker.Failed(newAdd(pod, "net1", "10"), Failure{})
		}
		time.Sleep(2 * checkInterval)
		wantWaiting(t, tracker, "unreadable", "waiting")
		time.Sleep(maxAge)
		wantWaiting(t, tracker)
	})
}

func TestEventsAreDueForNewsAndAtIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := NewTracker(nil)
		began := time.Now()
		silent := finding.Finding{Reason: podevent.DHCPServerSilent}
		noOffer := finding.Finding{Reason: podevent.NoDHCPOffer}
		for i, step := range []struct {
			how    Failure
			pause  time.Duration
			isNews bool
		}{
			{Failure{Finding: silent, IsWaiting: true}, 0, true},
			{Failure{Finding: silent, IsWaiting: true}, time.Second, false},
			{Failure{Finding: noOffer, IsWaiting: true}, time.Second, true},
			{Failure{Finding: noOffer}, time.Second, true},
			{Failure{Finding: silent, IsWaiting: true}, time.Second, false},
			{Failure{}, time.Second, false},
			{Failure{Finding: noOffer}, time.Second, false},
			{Failure{Finding: noOffer}, evidence.AddEventInterval, true},
		} {
			time.Sleep(step.pause)
			if i == 2 { // The age of the first reason must not carry over.
				began = time.Now()
			}
			since, isNews := tracker.Failed(newAdd("web", "net1", "10"), step.how)
			if isNews != step.isNews || !since.Equal(began) || i >= 2 && tracker.List()[0].Reason != noOffer.Reason {
				t.Errorf("step %d: an Event is due: %t, since %v, with %+v", i, isNews, since, tracker.List())
			}
		}
	})
}

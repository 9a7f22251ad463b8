// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"
)

func TestAnnotationPatch(t *testing.T) {
	const key = "k8s.ovn.org/pod-networks"
	for _, test := range []struct {
		name        string
		annotations map[string]string
		value       string
		want        string
	}{
		{"the first annotation", nil, "new",
			`[{"op":"test","path":"/metadata/uid","value":"u1"},{"op":"test","path":"/metadata/annotations","value":null},{"op":"add","path":"/metadata/annotations","value":{"k8s.ovn.org/pod-networks":"new"}}]`},
		{"beside another one", map[string]string{"a": "b"}, "new",
			`[{"op":"test","path":"/metadata/uid","value":"u1"},{"op":"test","path":"/metadata/annotations/k8s.ovn.org~1pod-networks","value":null},{"op":"add","path":"/metadata/annotations/k8s.ovn.org~1pod-networks","value":"new"}]`},
		{"replaced", map[string]string{key: "old"}, "new",
			`[{"op":"test","path":"/metadata/uid","value":"u1"},{"op":"test","path":"/metadata/annotations/k8s.ovn.org~1pod-networks","value":"old"},{"op":"replace","path":"/metadata/annotations/k8s.ovn.org~1pod-networks","value":"new"}]`},
		{"removed", map[string]string{key: "old"}, "",
			`[{"op":"test","path":"/metadata/uid","value":"u1"},{"op":"test","path":"/metadata/annotations/k8s.ovn.org~1pod-networks","value":"old"},{"op":"remove","path":"/metadata/annotations/k8s.ovn.org~1pod-networks","value":null}]`},
	} {
		t.Run(test.name, func(t *testing.T) {
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: "u1", Annotations: test.annotations}}
			got, err := json.Marshal(annotationPatch(pod, key, test.value))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.want, string(got)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// TestEventFilter checks that too many Events with one reason are dropped for a while, and those with others aren't.
func TestEventFilter(t *testing.T) {
	now := clocktesting.NewFakePassiveClock(time.Unix(1e9, 0))
	filter := newEventFilter(now)
	passed := func(reason string) (n int) {
		for range 100 {
			if !filter.Filter(&corev1.Event{InvolvedObject: corev1.ObjectReference{UID: "u1"}, Reason: reason}) {
				n++
			}
		}
		return n
	}
	if n := passed("DHCPLeaseChanged"); n != eventBurst {
		t.Errorf("%d Events at once, want %d", n, eventBurst)
	}
	if n := passed("DHCPLeaseLost"); n != eventBurst {
		t.Errorf("%d Events for another reason, want %d", n, eventBurst)
	}
	now.SetTime(now.Now().Add(10 * time.Minute))
	if n := passed("DHCPLeaseChanged"); n != 2 {
		t.Errorf("%d Events after ten minutes, want 2", n)
	}
}

func TestWatchedPodIsUsedAgainAfterReport(t *testing.T) {
	pods := newStore()
	pods.changed = func(string, string) {}
	pods.filled = func() {}
	client := &Client{}
	client.watchedPods.Store(pods)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "p"}}
	for name, report := range map[string]func() error{
		"change": func() error { return pods.Update(pod) },
		"list":   func() error { return pods.Replace([]any{pod}, "") },
	} {
		if err := pods.Add(pod); err != nil {
			t.Fatal(err)
		}
		pods.markPatched("ns", "p")
		if client.watchedPod("ns", "p") != nil {
			t.Errorf("the pod is used again before the %s", name)
		}
		if err := report(); err != nil {
			t.Fatal(err)
		}
		if client.watchedPod("ns", "p") == nil {
			t.Errorf("the pod is not used again after the %s", name)
		}
	}
}

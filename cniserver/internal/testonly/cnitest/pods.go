// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnitest

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry/entrytest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Pods is a podapi.API that has these pods in memory.
type Pods []*corev1.Pod

// GetPod returns the pod with a name.
func (l Pods) GetPod(_ context.Context, namespace, name string) (*corev1.Pod, error) {
	for _, p := range l {
		if p.Namespace == namespace && p.Name == name {
			return p, nil
		}
	}
	return nil, apierrors.NewNotFound(corev1.Resource("pods"), name)
}

// ListPods returns the pods of a namespace that have these labels.
func (l Pods) ListPods(_ context.Context, namespace string, having map[string]string) ([]*corev1.Pod, error) {
	var pods []*corev1.Pod
	for _, p := range l {
		if (namespace == "" || p.Namespace == namespace) && labels.SelectorFromSet(having).Matches(labels.Set(p.Labels)) {
			pods = append(pods, p)
		}
	}
	return pods, nil
}

// Launcher returns a pod of virtual machine vm1 that was created this many minutes before 11:00.
func Launcher(name string, minutes int, annotation string) *corev1.Pod {
	created := time.Date(2026, 8, 1, 11, 0, 0, 0, time.UTC).Add(-time.Duration(minutes) * time.Minute)
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Namespace: "ns", Name: name, UID: ktypes.UID(name), CreationTimestamp: metav1.NewTime(created),
		Labels:      map[string]string{"vm.kubevirt.io/name": "vm1"},
		Annotations: map[string]string{podnet.Annotation: annotation},
	}}
}

// Completed marks a pod as succeeded, and returns it.
func Completed(p *corev1.Pod) *corev1.Pod {
	p.Status.Phase = corev1.PodSucceeded
	return p
}

// AnnotatePod changes a pod's annotation in place. It rejects a change to a field that entry.Fields never lets the node
// daemon write.
func (l Pods) AnnotatePod(ctx context.Context, namespace, name string, _ ktypes.UID, annotation string, change func(string) (string, error)) error {
	pod, err := l.GetPod(ctx, namespace, name)
	if err != nil {
		return err
	}
	old := pod.Annotations[annotation]
	now, err := change(old)
	if err != nil {
		return err
	}
	if paths := entrytest.ForeignChanges(entry.Node, old, now, occasionsOfNode); len(paths) > 0 {
		return fmt.Errorf("the node daemon has changed the controller's fields %v", paths)
	}
	pod.Annotations[annotation] = now
	return nil
}

func occasionsOfNode(_, _ entrytest.Values) map[entry.Occasion]bool {
	return map[entry.Occasion]bool{entry.Requesting: true, entry.Consuming: true, entry.Restoring: true}
}

// PodProblems returns none: there is no controller.
func (Pods) PodProblems(context.Context, string, string, time.Time) ([]string, error) {
	return nil, nil
}

// Event discards an Event.
func (Pods) Event(context.Context, string, string, ktypes.UID, string, string, string) error {
	return nil
}

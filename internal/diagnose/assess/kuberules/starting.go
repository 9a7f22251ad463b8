// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kuberules

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// This file tells the steps of an ordinary start or rollout from a daemon that is stuck.

// StartLasts is how long one such step may take: creating a pod, starting its containers, or becoming ready.
const StartLasts = 2 * time.Minute

// IsStarting reports whether a pod is on its way to being ready for the first time, or is making room for its successor.
func (f *Facts) IsStarting(now time.Time, pod *corev1.Pod) bool {
	if f.IsUnreachable(pod.Spec.NodeName) {
		return false
	}
	if deadline := pod.DeletionTimestamp; deadline != nil {
		return metav1.GetControllerOf(pod) != nil && now.Sub(deadline.Time) < StartLasts
	}
	if pod.Status.Phase == corev1.PodPending {
		return now.Sub(pod.CreationTimestamp.Time) < StartLasts
	}
	started := lastStart(pod)
	hasRestarted := slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return c.RestartCount > 0 })
	// The condition Ready is false from the pod's first status on, so it has changed after the start only if the pod has been ready.
	hasBeenReady := slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && (c.Status == corev1.ConditionTrue || c.LastTransitionTime.Sub(started) > statusDelay)
	})
	return !hasRestarted && !hasBeenReady && now.Sub(started) < StartLasts
}

// statusDelay is how long after a container's start the kubelet may write the pod's first status. A pod that has been ready needs
// several failed probes, and so more time than this, to become unready.
const statusDelay = 5 * time.Second

// lastStart returns when the last of a pod's running containers has started, or the zero time.
func lastStart(pod *corev1.Pod) (last time.Time) {
	for _, c := range pod.Status.ContainerStatuses {
		if running := c.State.Running; running != nil && running.StartedAt.After(last) {
			last = running.StartedAt.Time
		}
	}
	return last
}

// lastChange returns when an object or its status was last written.
func lastChange(meta metav1.ObjectMeta) time.Time {
	last := meta.CreationTimestamp.Time
	for _, write := range meta.ManagedFields {
		if write.Time != nil && write.Time.After(last) {
			last = write.Time.Time
		}
	}
	return last
}

// isActive reports whether the owner's controller may still be creating its pods.
func (o Owner) isActive(now time.Time) bool { return o.Desired > 0 && now.Sub(o.changed) < StartLasts }

// IsRollingOut reports whether the owner is new, or is replacing its pods and is not stuck.
func (o Owner) IsRollingOut(now time.Time) bool {
	return now.Sub(o.created) < StartLasts || o.IsUpdating && o.isActive(now)
}

// AwaitsPod reports whether Kubernetes is about to create a daemon's pod for a node. Node "" stands for a daemon that serves all nodes.
func (r *Report) AwaitsPod(app, node string) bool {
	return r != nil && slices.ContainsFunc(r.active, func(o Owner) bool { return o.App() == app && o.isFor(node, r.nodes[node]) })
}

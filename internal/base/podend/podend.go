// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package podend says how far the end of a pod has come.
package podend

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Completed reports whether a pod is in a final phase. Its sandbox is gone then.
func Completed(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

// Begun reports whether a pod gets no further ADD, because it is being deleted or has done its work. It keeps its
// attachments until their DEL. The kubelet reports that containers have exited before the DEL, but the final phase only
// after it.
func Begun(pod *corev1.Pod) bool {
	if pod.DeletionTimestamp != nil || Completed(pod) {
		return true
	}
	containers := pod.Status.ContainerStatuses
	return len(containers) > 0 && !slices.ContainsFunc(containers, func(c corev1.ContainerStatus) bool {
		return !hasExitedForGood(c, pod.Spec.RestartPolicy)
	})
}

// AwaitsNewSandbox reports whether a pod that has run needs another sandbox, as after its node's reboot. The kubelet leaves its phase
// at Running meanwhile, however often the ADD fails.
func AwaitsNewSandbox(pod *corev1.Pod) bool {
	if pod.Status.Phase != corev1.PodRunning || Begun(pod) {
		return false
	}
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReadyToStartContainers && c.Status == corev1.ConditionFalse
	})
}

func hasExitedForGood(c corev1.ContainerStatus, policy corev1.RestartPolicy) bool {
	exit := c.State.Terminated
	if exit == nil {
		return false
	}
	return policy == corev1.RestartPolicyNever || policy == corev1.RestartPolicyOnFailure && exit.ExitCode == 0
}

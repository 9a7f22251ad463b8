// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// longestStart is for how long a pod counts as starting. After that, the Event of a failed ADD may just be lost or unread.
const longestStart = 5 * time.Minute

// awaitsFirstAdd reports whether the kubelet has recently taken the pod, and no ADD is known to have ended.
func (a *attachment) awaitsFirstAdd() bool {
	status := a.Subject.Status
	began := a.Subject.CreationTimestamp
	if status.StartTime != nil {
		began = *status.StartTime
	}
	isNew := status.Phase == corev1.PodPending && !a.Subject.Spec.HostNetwork && status.PodIP == "" && a.now.Sub(began.Time) < longestStart
	hasEnded := len(a.record.Events) > 0 || a.add != nil && (a.add.Error != "" || !a.add.Ended.IsZero())
	isForeign := a.hasEntry && a.entry.IPAMMode != podnet.IPAMTypeDHCP
	return isNew && a.isStarting() && !hasEnded && !isForeign
}

// isStuckBeforeSandbox reports whether the kubelet has had the pod for a long time, and is not known to have tried its sandbox.
func (a *attachment) isStuckBeforeSandbox(now time.Time) bool {
	status := a.Subject.Status
	isWaiting := status.Phase == corev1.PodPending && status.PodIP == "" && len(a.record.Events) == 0
	return isWaiting && status.StartTime != nil && now.Sub(status.StartTime.Time) >= longestStart
}

// allowingForStart keeps the mere lack of an address from being an outage while a pod starts. The check still fails, since
// scripts rely on the exit status, and a fault that was measured keeps its impact.
func (a *attachment) allowingForStart(results Results) Results {
	i := slices.IndexFunc(results, Result.hasFailed)
	if i < 0 || results[i].Reason != podevent.NotAttached || !a.awaitsFirstAdd() {
		return results
	}
	r := results[i].withImpact(finding.Advice)
	r.Reason = podevent.PodStarting
	results[i] = a.complete(Results{r.alsoSeen("the pod is still starting, and no attempt to attach it is known to have failed")})[0]
	return results
}

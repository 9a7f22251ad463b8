// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
)

// A daemon that is only starting or being replaced does no harm, so its finding is advice until it is stuck.

// isStarting reports whether an ordinary start explains why none of some pods serves a node. obstacle may be nil. isAwaited says
// that Kubernetes is about to create a pod.
func (d *Daemons) isStarting(pods []DaemonPod, obstacle *kuberules.Obstacle, isAwaited bool) bool {
	if obstacle != nil && !obstacle.IsTentative {
		return false
	}
	if len(pods) == 0 {
		return isAwaited
	}
	isFaulty := func(pod DaemonPod) bool {
		answer := d.Answers[pod.Name]
		works := pod.IsReady && len(answer.Dependencies.Failing()) == 0 && dependenciesAfter(answer.Err) == nil
		return !works && !d.isPodStarting(pod)
	}
	return !slices.ContainsFunc(pods, isFaulty)
}

// startErrorLasts is how long an error of a daemon's start may last, as while the API server has yet to apply its new rights.
const startErrorLasts = 15 * time.Second

// isPodStarting reports whether a pod is starting, and has not said that it is stuck. A daemon that waits for the annotation's key
// only waits for the controller's start.
func (d *Daemons) isPodStarting(pod DaemonPod) bool {
	return pod.IsStarting && !slices.ContainsFunc(d.Answers[pod.Name].Dependencies.Failing(), func(s dependency.State) bool {
		return s.Name != dependency.AnnotationKey && s.LastErrorTime.Sub(s.Since) >= startErrorLasts
	})
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

const (
	// statusDelay is how long a stale network-status waits for its update. Addresses that arrive together then cost one
	// write, and so does each second of a dispute with another writer.
	statusDelay = time.Second
	// longestStatusRetry is the longest pause after a failed update. An admission policy may reject every one.
	longestStatusRetry = 5 * time.Minute
)

// networkStatusCheck returns the work that keeps Multus' annotation network-status current.
func (s *Server) networkStatusCheck() reconcile.Check {
	return reconcile.Check{
		Name: "update network-status", Run: reconcile.Once(s.updateNetworkStatus),
		DueOnUpdate: s.needsNetworkStatusUpdate, UpdateDelay: statusDelay,
		Unlocked:   true, // a slow API server must delay no DEL
		FirstRetry: statusDelay, LongestRetry: longestStatusRetry,
		Failure: "can't update the addresses in a pod's network-status; will retry (the admission policy ovn-dhcp-ipam-daemons must allow that annotation)",
	}
}

// needsNetworkStatusUpdate returns the test of whether the daemon has to correct an attachment's addresses in Multus' annotation
// network-status.
//
// That annotation is compared with the attachment's entry whenever the pod changes. So it doesn't matter which daemon
// has found an address, or whether Multus writes before or after it. A pod that is current costs no request.
func (s *Server) needsNetworkStatusUpdate(pod *corev1.Pod) func(state.Attachment) bool {
	if !s.cfg.UpdateNetworkStatus {
		return func(state.Attachment) bool { return false }
	}
	return s.pods.IsNetworkStatusStale(pod)
}

// updateNetworkStatus writes an attachment's addresses into network-status. An attachment whose ADD is under way is
// skipped: Multus then writes the ADD's result, which is another change of the pod.
func (s *Server) updateNetworkStatus(ctx context.Context, a state.Attachment) error {
	if a.State != state.Live || s.attachments.IsReplaced(a) {
		return nil
	}
	return s.pods.UpdateNetworkStatus(ctx, a)
}

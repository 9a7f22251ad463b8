// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// needsNetworkStatusUpdate reports whether the daemon has to correct an attachment's addresses in Multus' annotation
// network-status.
//
// That annotation is compared with the attachment's entry whenever the pod changes. So it doesn't matter which daemon
// has found an address, or whether Multus writes before or after it. A pod that is current costs no request.
func (s *Server) needsNetworkStatusUpdate(pod *corev1.Pod, a state.Attachment) bool {
	return s.cfg.UpdateNetworkStatus && s.pods.IsNetworkStatusStale(pod, a)
}

// updateNetworkStatus writes an attachment's addresses into network-status. An attachment whose ADD is under way is
// skipped: Multus then writes the ADD's result, which is another change of the pod.
func (s *Server) updateNetworkStatus(ctx context.Context, a state.Attachment) error {
	if a.State != state.Live || s.attachments.IsReplaced(a) {
		return nil
	}
	return s.pods.UpdateNetworkStatus(ctx, a)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/networkstatus"
)

// IsNetworkStatusStale reports whether Multus' network-status lists other addresses for an attachment than its entry.
func (r *Reader) IsNetworkStatusStale(pod *corev1.Pod, a state.Attachment) bool {
	value := pod.Annotations[networkstatus.Annotation]
	return r.currentNetworkStatus(pod, a, value) != value
}

// UpdateNetworkStatus copies an attachment's addresses from its entry to Multus' network-status. It writes nothing if
// they are there already.
func (w *Writer) UpdateNetworkStatus(ctx context.Context, a state.Attachment) error {
	pod, err := w.PodOf(ctx, a)
	if pod == nil || !w.IsNetworkStatusStale(pod, a) {
		return err
	}
	return ignoreNotFound(w.api.AnnotateReadPod(ctx, pod, networkstatus.Annotation, func(old string) (string, error) {
		return w.currentNetworkStatus(pod, a, old), nil
	}))
}

// currentNetworkStatus returns a value of network-status with the addresses of the attachment's entry in pod. A missing
// or damaged entry changes nothing, since the daemon is about to restore it.
func (r *Reader) currentNetworkStatus(pod *corev1.Pod, a state.Attachment, value string) string {
	e, ok, err := r.Annotation().Entry(pod, a.NADKey)
	if !ok || err != nil || e.MAC.String() != a.MAC {
		return value
	}
	return networkstatus.Update(value, networkstatus.Interface{Name: a.IfName, MAC: e.MAC, Addrs: e.AllAddrs()})
}

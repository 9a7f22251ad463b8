// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// AwaitsGuest reports whether KubeVirt says that the guest doesn't run in an attachment's pod yet, for example
// because it waits for a volume. It is false if the VirtualMachineInstance can't be read.
func (r *Reader) AwaitsGuest(ctx context.Context, a state.Attachment) (bool, error) {
	instance, err := r.getKubeVirtObject(ctx, kindInstance, a.Namespace, a.VM)
	if instance == nil {
		return false, err
	}
	return instance.stringField("status", "phase") != "Running" || a.AwaitsMigration(), nil
}

// GuestAbsent reports whether a virtual machine's pod shows that no guest runs in it yet. Its containers have not
// started, for example while a disk's image is pulled, or the guest has yet to migrate there.
func (r *Reader) GuestAbsent(pod *corev1.Pod) bool {
	networks, _ := r.annotation.Networks(pod) // unreadable networks count as none
	launcher := podnet.LauncherOf(pod, networks)
	if launcher.Target {
		return !launcher.Arrived
	}
	return pod.Status.Phase == corev1.PodPending
}

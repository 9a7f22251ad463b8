// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"net"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// MACFor returns the MAC address of an attachment: the one that is asked for, else the one
// that the virtual machine has, else one that derives from the name of the machine or pod.
func (r *Reader) MACFor(pod *corev1.Pod, request podnet.Request, g state.Guest) net.HardwareAddr {
	switch {
	case request.MAC != nil:
		return request.MAC
	case g.MAC != nil:
		return g.MAC
	case g.VM != "":
		return podnet.DeriveVMMAC(r.clusterID, pod.Namespace, g.VM, request.NADKey)
	}
	return podnet.DeriveMAC(r.clusterID, pod.Namespace, pod.Name, request.NADKey)
}

// HasDerivedMAC reports whether an attachment's MAC address derives from the name of its pod, or
// of its virtual machine.
func (r *Reader) HasDerivedMAC(a state.Attachment) bool {
	if a.VM != "" {
		return a.MAC == podnet.DeriveVMMAC(r.clusterID, a.Namespace, a.VM, a.NADKey).String()
	}
	return a.MAC == podnet.DeriveMAC(r.clusterID, a.Namespace, a.Pod, a.NADKey).String()
}

// MACCandidates returns the pods that can have an attachment's MAC address. If
// the address was asked for, that is any pod. If it derives from a name,
// only the pod of that name or the pods of that virtual machine can have it.
func (r *Reader) MACCandidates(ctx context.Context, a state.Attachment) ([]*corev1.Pod, error) {
	switch {
	case !r.HasDerivedMAC(a):
		return r.api.ListPods(ctx, corev1.NamespaceAll, nil)
	case a.VM != "":
		return r.api.ListPods(ctx, a.Namespace, nil)
	}
	pod, err := r.api.GetPod(ctx, a.Namespace, a.Pod)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return []*corev1.Pod{pod}, err
}

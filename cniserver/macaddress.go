// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"net"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// macAddresses knows which MAC addresses attachments have.
type macAddresses struct {
	clusterID  string
	pods       Pods
	annotation podnet.AnnotationKey
}

// of returns the MAC address of an attachment: the one that is asked for, else the one
// that the virtual machine has, else one that derives from the name of the machine or pod.
func (m macAddresses) of(pod *corev1.Pod, request podnet.Request, g guest) net.HardwareAddr {
	switch {
	case request.MAC != nil:
		return request.MAC
	case g.mac != nil:
		return g.mac
	case g.vm != "":
		return podnet.DeriveVMMAC(m.clusterID, pod.Namespace, g.vm, request.NADKey)
	}
	return podnet.DeriveMAC(m.clusterID, pod.Namespace, pod.Name, request.NADKey)
}

// derives reports whether an attachment's MAC address derives from the name of its pod, or
// of its virtual machine.
func (m macAddresses) derives(a attachment) bool {
	if a.VM != "" {
		return a.MAC == podnet.DeriveVMMAC(m.clusterID, a.Namespace, a.VM, a.NADKey).String()
	}
	return a.MAC == podnet.DeriveMAC(m.clusterID, a.Namespace, a.Pod, a.NADKey).String()
}

// podsWith returns the pods that can have an attachment's MAC address. If
// the address was asked for, that is any pod. If it derives from a name,
// only the pod of that name or the pods of that virtual machine can have it.
func (m macAddresses) podsWith(ctx context.Context, a attachment) ([]*corev1.Pod, error) {
	switch {
	case !m.derives(a):
		return m.pods.ListPods(ctx, corev1.NamespaceAll, nil)
	case a.VM != "":
		return m.pods.ListPods(ctx, a.Namespace, nil)
	}
	pod, err := m.pods.GetPod(ctx, a.Namespace, a.Pod)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return []*corev1.Pod{pod}, err
}

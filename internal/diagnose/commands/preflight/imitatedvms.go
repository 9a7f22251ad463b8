// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// imitatedVMs reports the pods that have a VM's labels, but whose successors another controller than KubeVirt's would create.
// The admission policy ovn-dhcp-ipam-vm-pods refuses those, unless that controller has been given a right.
func (a *analysis) imitatedVMs() {
	var pods []*corev1.Pod
	for _, p := range a.cluster.AttachedPods {
		owner := metav1.GetControllerOf(p.Pod)
		if podnet.VMName(p.Pod) != "" && owner != nil && owner.Kind != "VirtualMachineInstance" && owner.Kind != "Node" {
			pods = append(pods, p.Pod)
		}
	}
	if len(pods) == 0 {
		return
	}
	a.found("imitated VMs", "with a VM's label, but not from KubeVirt: %s", podsByNamespace(pods))
	a.todo("The pods under \"imitated VMs\" keep running, but their controllers can replace them only with the right to update virtualmachineinstances/finalizers. " +
		"Unless you have granted that (docs/operations/security.md#pods-that-imitate-a-vm), remove the labels vm.kubevirt.io/name and kubevirt.io=virt-launcher from their templates.")
}

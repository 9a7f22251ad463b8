// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ipamoption"
)

// IsVM reports whether a virtual machine runs in the pod.
//
// Deprecated: Check that [VMName] is not empty.
func IsVM(pod *corev1.Pod) bool { return VMName(pod) != "" }

// MigrationSource returns the oldest live pod of pod's virtual machine, or nil if none is older than pod.
//
// Deprecated: Use [Elsewhere], which also knows whether the guest has arrived.
func MigrationSource(pod *corev1.Pod, all []*corev1.Pod) *corev1.Pod {
	oldest := pod
	for _, p := range all {
		order := cmp.Or(p.CreationTimestamp.Compare(oldest.CreationTimestamp.Time), cmp.Compare(p.Name, oldest.Name))
		if order < 0 && SameVM(p, pod) && Live(p) {
			oldest = p
		}
	}
	if oldest == pod {
		return nil
	}
	return oldest
}

// OptionCode returns the code of a DHCP option, given by its name in the CNI dhcp plugin or by its number (1 to 254).
//
// Deprecated: Pass the options of [IPAM] to dhcp.Config.Configure, which reads their names.
func OptionCode(nameOrNumber string) (uint8, error) { return ipamoption.Code(nameOrNumber) }

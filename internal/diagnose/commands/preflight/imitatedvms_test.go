// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestImitatedVMs(t *testing.T) {
	var c Cluster
	add := func(name, label, ownerKind string) {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, Labels: map[string]string{label: name}}}
		if ownerKind != "" {
			pod.OwnerReferences = []metav1.OwnerReference{{Kind: ownerKind, Controller: new(true)}}
		}
		c.AttachedPods = append(c.AttachedPods, AttachedPod{Pod: pod})
	}
	add("launcher", "vm.kubevirt.io/name", "VirtualMachineInstance")
	add("static", "vm.kubevirt.io/name", "Node")
	add("stand-in", "vm.kubevirt.io/name", "")
	add("web", "app", "ReplicaSet")
	if text := Analyze(c, Options{}).Text(); strings.Contains(text, "imitated") {
		t.Errorf("the report names pods whose creation isn't refused:\n%s", text)
	}
	add("qemu", "vm.kubevirt.io/name", "StatefulSet")
	contains(t, Analyze(c, Options{}).Text(), "not from KubeVirt: shop/qemu\n", "#pods-that-imitate-a-vm")
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package namedport

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestList(t *testing.T) {
	type ports = []corev1.ContainerPort
	list := Of(&corev1.Pod{Spec: corev1.PodSpec{
		InitContainers: []corev1.Container{
			{Ports: ports{{Name: "setup", ContainerPort: 1}}},
			{Ports: ports{{Name: "proxy", ContainerPort: 65535}, {Name: "http", ContainerPort: 2}}, RestartPolicy: new(corev1.ContainerRestartPolicyAlways)},
		},
		Containers: []corev1.Container{
			{Ports: ports{{ContainerPort: 3}, {Name: strings.Repeat("x", 256), ContainerPort: 4}, {Name: "http", ContainerPort: 8080}}},
			{Ports: ports{{Name: "zero"}, {Name: "large", ContainerPort: 65536 + 22}, {Name: "dns", Protocol: "UDP", ContainerPort: 53}}},
		},
	}})
	for key, want := range map[Key]int{
		{"TCP", "http"}: 8080, {"TCP", "proxy"}: 65535, {"UDP", "dns"}: 53,
		{"TCP", "dns"}: 0, {"TCP", "setup"}: 0, {"TCP", "zero"}: 0, {"TCP", "large"}: 0, {"TCP", ""}: 0,
	} {
		if got, ok := list.Index().Number(key); got != want || ok != (want != 0) {
			t.Errorf("Number(%v) = %d, %v, want %d", key, got, ok, want)
		}
	}
	if trimmed := Of(&corev1.Pod{Spec: corev1.PodSpec{Containers: list.Containers()}}); trimmed != list {
		t.Errorf("a trimmed pod has %v, want %v", trimmed.Containers(), list.Containers())
	}
}

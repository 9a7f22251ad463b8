//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// TestControlPlaneTaints checks that each pod which prefers the control plane can run there. TestForms and
// TestKustomizationMatchesChart carry that over to the overlays and components.
func TestControlPlaneTaints(t *testing.T) {
	t.Parallel()
	taints := map[string]string{
		"kubeadm": "node-role.kubernetes.io/control-plane",
		// The machine-config-operator gives the kubelet this taint, and both roles as labels.
		"OpenShift": "node-role.kubernetes.io/master",
	}
	for _, form := range []string{"in-place", "beside-ovn-kubernetes", "interconnect"} {
		preferring := 0
		for name, pod := range podTemplates(t, render(t, "chart", "--set services.enabled=true,form="+form)) {
			if pod.Spec.Affinity == nil {
				continue
			}
			preferring++
			for platform, key := range taints {
				want := corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}
				if !slices.Contains(pod.Spec.Tolerations, want) {
					t.Errorf("%s: %s doesn't tolerate %s, the taint of %s's control plane", form, name, key, platform)
				}
			}
		}
		if preferring != 2 {
			t.Errorf("%s: %d pods have an affinity, want services, and the controller or crd", form, preferring)
		}
	}
}

//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"slices"
	"strings"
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
			if pod.Spec.Affinity == nil || pod.Spec.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution == nil {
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
			t.Errorf("%s: %d pods prefer some nodes, want services, and the controller or crd", form, preferring)
		}
	}
}

const dpuLabels = "k8s.ovn.org/dpu-host k8s.ovn.org/dpu network.operator.openshift.io/dpu-host network.operator.openshift.io/dpu"

// TestDaemonsAvoidDPUs checks the required terms of each DaemonSet's affinity. A node must match one term, and all of its keys.
func TestDaemonsAvoidDPUs(t *testing.T) {
	t.Parallel()
	const (
		both     = dpuLabels
		required = `--set-json node.affinity={"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":`
	)
	for flags, want := range map[string]struct{ withOVS, dhcp string }{
		"": {both, ""},
		`--set-json node.affinity={"podAntiAffinity":{}}`: {both, ""},
		required + `[{"matchExpressions":[{"key":"rack","operator":"Exists"}]},{"matchFields":[{"key":"metadata.name","operator":"In","values":["n1"]}]}]}}}`: {
			"rack " + both + " or metadata.name " + both, "rack or metadata.name",
		},
		required + `[{"matchExpressions":[{"key":"rack","operator":"Exists"}]},{}]}}}`:         {"rack " + both + " or ", "rack or "},
		required + `[{"matchExpressions":[{"key":"k8s.ovn.org/dpu","operator":"Exists"}]}]}}}`: {"k8s.ovn.org/dpu k8s.ovn.org/dpu-host network.operator.openshift.io/dpu-host", "k8s.ovn.org/dpu"},
		`--set-json node.nodeSelector={"k8s.ovn.org/dpu-host":""}`:                             {"k8s.ovn.org/dpu network.operator.openshift.io/dpu", ""},
		`--set-json node.nodeSelector={"network.operator.openshift.io/dpu-host":""}`:           {"k8s.ovn.org/dpu network.operator.openshift.io/dpu", ""},
	} {
		pods := podTemplates(t, render(t, "chart", "--set form=interconnect,dhcpPlugin.enabled=true "+flags))
		pods["the form dhcp"] = podTemplates(t, render(t, "chart", "--set form=dhcp "+flags))["ovn-dhcp-ipam-dhcp"]
		for name, want := range map[string]string{
			"ovn-dhcp-ipam-node": want.withOVS, "ovn-dhcp-ipam-controller": want.withOVS, "ovn-dhcp-ipam-dhcp": want.dhcp, "the form dhcp": want.dhcp,
		} {
			if got := requiredKeys(pods[name].Spec.Affinity); got != want {
				t.Errorf("%s: %s requires %q, want %q", flags, name, got, want)
			}
		}
	}
}

func requiredKeys(affinity *corev1.Affinity) string {
	if affinity == nil || affinity.NodeAffinity == nil {
		return ""
	}
	var terms []string
	for _, term := range affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		var keys []string
		for _, requirement := range slices.Concat(term.MatchFields, term.MatchExpressions) {
			keys = append(keys, requirement.Key)
		}
		terms = append(terms, strings.Join(keys, " "))
	}
	return strings.Join(terms, " or ")
}

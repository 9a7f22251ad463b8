// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// TestResources has the cases that TestAdviceGetsPastAdmission lacks. The cluster has three nodes with two pods each, and the
// CRD's installer. As on OpenShift, the node daemon has its sidecar.
func TestResources(t *testing.T) {
	const scope = `scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [system-node-critical]}]}`
	openShift := Cluster{DaemonSets: []appsv1.DaemonSet{daemonSet("openshift-ovn-kubernetes", "ovnkube-node", corev1.Container{})}}
	m, err := openShift.manifests(installation.Interconnect, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for constraints, want := range map[string]string{ // "" stands for no values and no advice
		`{}`: "",
		`quotas: [{spec: {hard: {requests.cpu: 1, pods: 7}}}]`:                       "",
		`quotas: [{spec: {hard: {limits.cpu: 0}, scopes: [Terminating]}}]`:           "",
		`quotas: [{spec: {hard: {pods: 6}, ` + scope + `}}]`:                         "",
		`quotas: [{spec: {hard: {pods: 5}, ` + scope + `}}]`:                         "from 5 to at least 6",
		`quotas: [{spec: {hard: {pods: 8}}, status: {used: {pods: 2}}}]`:             "from 8 to at least 9",
		`quotas: [{spec: {hard: {memory: 400Mi}}}]`:                                  "from 400Mi to at least 480Mi",
		`limitRanges: [{spec: {limits: [{type: Container, default: {cpu: 2}}]}}]`:    "",
		`limitRanges: [{spec: {limits: [{type: Container, default: {cpu: 5m}}]}}]`:   `node.resources={"limits":{"cpu":"1"},"requests":{"cpu":"10m"}}`,
		`limitRanges: [{spec: {limits: [{type: Container, min: {cpu: 5m}}]}}]`:       `node.sidecarResources={"requests":{"cpu":"5m"}}`,
		`limitRanges: [{spec: {limits: [{type: Container, max: {memory: 100Mi}}]}}]`: "node.resources.limits.memory is 100Mi instead of 128Mi",
	} {
		admission := &Admission{manifests: m}
		if err := yaml.UnmarshalStrict([]byte(constraints), &admission.Constraints); err != nil {
			t.Fatal(err)
		}
		a := analysis{cluster: Cluster{Nodes: 3}}
		a.resources(admission)
		got := strings.Join(append(a.ToDo, a.helm.objects...), "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: want %q in:\n%s", constraints, want, got)
		}
	}
}

func TestInjectedProxy(t *testing.T) {
	const proxy = `{name: https_proxy, value: "proxy.example:3128"}`
	for container, want := range map[string]string{ // the value of NO_PROXY that is needed, or the error
		`{name: node}`:                                                            "",
		`{name: mesh, env: [` + proxy + `]}`:                                      "",
		`{name: install, env: [` + proxy + `]}`:                                   "10.96.0.1",
		`{name: node, envFrom: [{configMapRef: {}}]}`:                             "container node gets variables from a ConfigMap or Secret",
		`{name: node, env: [{name: HTTP_PROXY, value: p}]}`:                       "",
		`{name: node, env: [` + proxy + `, {name: no_proxy, value: 10.0.0.0/8}]}`: "",
		`{name: node, env: [` + proxy + `, {name: NO_PROXY, value: "*"}, {name: NO_PROXY, value: .svc}]}`: ".svc,10.96.0.1",
		`{name: node, env: [` + proxy + `, {name: KUBERNETES_SERVICE_HOST, value: api.example}]}`:         "api.example",
	} {
		var pod corev1.Pod
		if err := yaml.UnmarshalStrict([]byte("spec: {containers: ["+container+"]}"), &pod); err != nil {
			t.Fatal(err)
		}
		var got string
		switch found, err := injectedProxy(&pod, "10.96.0.1"); {
		case err != nil:
			got = err.Error()
		case found != nil:
			got = found.bypass().Value
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", container, got, want)
		}
	}
}

func TestQuotaLeavesOutOwnPods(t *testing.T) {
	m, err := Cluster{}.manifests(installation.Interconnect, Options{})
	if err != nil {
		t.Fatal(err)
	}
	var c Constraints
	if err := yaml.UnmarshalStrict([]byte(`quotas: [{spec: {hard: {pods: 8}}, status: {used: {pods: 3}}}]`), &c); err != nil {
		t.Fatal(err)
	}
	ours := *m.workloads[0].pod()
	c.leaveOut([]corev1.Pod{ours, ours, {}}, m.workloads)
	if used := c.Quotas[0].Status.Used.Pods().Value(); used != 1 {
		t.Errorf("the quota has used %d pods, want only the other program's", used)
	}
}

//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// everyDaemon has the values for all optional pods. paths.ovnRun gives the node daemon its sidecar in every form.
const everyDaemon = "services.enabled=true,dhcpPlugin.enabled=true,paths.ovnRun=/var/run/ovn"

const teamPolicy = `
metadata: {name: team}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: labelled}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  validations: [{expression: 'has(object.metadata.labels.team)', message: every pod needs a team}]`

// TestPodsPassAdmission creates the chart's pods as their controllers would, in namespaces with the restrictions of hardened clusters.
// Each restriction rejects some pods by default, and values must get all of them past it.
func TestPodsPassAdmission(t *testing.T) {
	t.Parallel()
	c := newAccountCluster(t, kube.New(t, kube.Options{}))
	c.install("form=interconnect") // Our own policies must not reject the pods either.
	const all = "controller crd dhcp node services"
	newNamespace := func(name, labels string) string {
		c.must(attempt{"admin", "create", "/api/v1/namespaces", fmt.Sprintf(`metadata: {name: %s, labels: {%s}}`, name, labels), ""})
		return "/api/v1/namespaces/" + name
	}

	newNamespace("restricted", "pod-security.kubernetes.io/enforce: restricted")
	c.checkPods("restricted", "form=in-place", "dhcp node", "violates PodSecurity")
	c.checkPods("restricted", "form=interconnect", "controller dhcp node", "violates PodSecurity")
	c.must(attempt{"admin", "patch", "/api/v1/namespaces/restricted", `metadata: {labels: {pod-security.kubernetes.io/enforce: privileged}}`, ""})
	c.checkPods("restricted", "form=interconnect", "", "")

	// No controller runs here that would write a quota's status.
	quota := func(name, hard, used string) {
		path := newNamespace(name, "") + "/resourcequotas"
		c.must(attempt{"admin", "create", path, fmt.Sprintf(`{metadata: {name: quota}, spec: {hard: {%s}}}`, hard), ""})
		c.must(attempt{"admin", "patch", path + "/quota/status", fmt.Sprintf(`status: {hard: {%s}, used: {%s}}`, hard, used), ""})
	}
	quota("limits", "limits.cpu: 9, limits.memory: 9Gi", "limits.cpu: 0, limits.memory: 0")
	c.checkPods("limits", "form=interconnect", all, "must specify limits.cpu")
	limits := ""
	for _, daemon := range []string{"node", "controller", "services", "dhcpPlugin"} {
		limits += fmt.Sprintf(",%[1]s.resources.limits.cpu=200m,%[1]s.resources.limits.memory=200Mi", daemon)
	}
	c.checkPods("limits", "form=interconnect"+limits, "", "")
	quota("requests", "requests.cpu: 1, requests.memory: 1Gi", "requests.cpu: 0, requests.memory: 0")
	c.checkPods("requests", "form=interconnect", "", "")
	c.checkPods("requests", "form=in-place,node.resources.limits.memory=200Mi", "", "")
	c.checkPods("requests", "form=in-place,node.resources.requests.memory=2Gi", "node", "exceeded quota")

	c.must(attempt{"admin", "create", newNamespace("ranged", "") + "/limitranges", `{metadata: {name: range}, spec: {limits: [{type: Container, min: {memory: 32Mi}}]}}`, ""})
	c.checkPods("ranged", "form=interconnect", "node", "minimum memory usage per Container")
	c.checkPods("ranged", "form=interconnect,node.sidecarResources.requests.memory=32Mi", "", "")

	newNamespace("labelled", "")
	const policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
	c.must(attempt{"admin", "create", policies + "ies", teamPolicy, ""})
	c.must(attempt{"admin", "create", policies + "ybindings", `{metadata: {name: team}, spec: {policyName: team, validationActions: [Deny]}}`, ""})
	c.checkPods("labelled", "form=interconnect", all, "needs a team")
	c.checkPods("labelled", "form=interconnect,node.podLabels.team=net", "controller crd dhcp services", "needs a team")
	c.checkPods("labelled", "form=interconnect,podLabels.team=net", "", "")

	startWebhook(c).while(addDefaults, func() { c.checkPods(namespace, "form=interconnect", "", "") })
}

// checkPods creates the pods for some values as dry runs. Exactly those of the rejected daemons must fail, with a text in the error.
func (c *accountCluster) checkPods(in, values, rejected, text string) {
	t := c.t
	t.Helper()
	templates := podTemplates(t, render(t, "chart", "--set "+everyDaemon+","+values))
	poll.Eventually(t, func() (wrong error) {
		for name, template := range templates {
			pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
			pod.Name = "leaving" // The webhook sees the administrator's requests only for such names.
			_, err := c.plane.Client.CoreV1().Pods(in).Create(t.Context(), pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			mustFail := slices.Contains(strings.Fields(rejected), strings.TrimPrefix(name, "ovn-dhcp-ipam-"))
			if (err != nil) != mustFail || mustFail && !strings.Contains(err.Error(), text) {
				wrong = errors.Join(wrong, fmt.Errorf("namespace %s, %s: %s: got %v, want %q for only %q", in, values, name, err, text, rejected))
			}
		}
		return wrong
	})
}

// TestCommonValuesReachEverything renders all objects of each form, also with the values of a release that lacks the new ones.
func TestCommonValuesReachEverything(t *testing.T) {
	t.Parallel()
	const common = "--api-versions admissionregistration.k8s.io/v1/MutatingAdmissionPolicy --set " +
		"namespaceOverride=other,commonLabels.team=net,commonAnnotations.owner=ops,podLabels.tier=base,podAnnotations.inject=no," +
		"extraEnv[0].name=NO_PROXY,extraEnv[0].value=api,monitoring=true,securityContextConstraints=true,overlay="
	const optional = "," + everyDaemon + ",labelledNetworks=true,vmLabelPrefixes={a.example/},databases.northbound=unix:/nb"
	released := releasedValuesChart(t)
	for _, values := range []string{"dhcp", inPlace + optional, interconnect + optional} {
		rendered := render(t, released, common+values)
		for key, object := range rendered {
			if object.GetLabels()["team"] != "net" || object.GetAnnotations()["owner"] != "ops" {
				t.Errorf("%s has the labels %v and the annotations %v", key, object.GetLabels(), object.GetAnnotations())
			}
			if text := fmt.Sprint(object.Object); strings.Contains(text, "namespace:"+namespace) || strings.Contains(text, "serviceaccount:"+namespace) {
				t.Errorf("%s names the release's namespace", key)
			}
			if selector, _, _ := unstructured.NestedStringMap(object.Object, "spec", "selector", "matchLabels"); len(selector) > 1 {
				t.Errorf("%s has the selector %v", key, selector)
			}
		}
		for name, pod := range podTemplates(t, rendered) {
			if pod.Labels["team"] != "net" || pod.Labels["tier"] != "base" || pod.Annotations["inject"] != "no" {
				t.Errorf("the pods of %s have the labels %v and the annotations %v", name, pod.Labels, pod.Annotations)
			}
			for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
				if !slices.Contains(container.Env, corev1.EnvVar{Name: "NO_PROXY", Value: "api"}) || len(container.Resources.Requests) != 2 {
					t.Errorf("%s: container %s has the variables %v and the requests %v", name, container.Name, container.Env, container.Resources.Requests)
				}
			}
		}
	}
}

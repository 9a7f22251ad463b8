//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

const networkManifests = `
{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: lan}, spec: {config: '{"cniVersion": "1.0.0", "name": "lan",
  "type": "ovn-dhcp", "netAttachDefName": "default/lan", "topology": "localnet", "vlanID": 310, "ipam": {"type": "dhcp"}}'}}
---
{apiVersion: k8s.ovn.org/v1, kind: ClusterUserDefinedNetwork, metadata: {name: campus}, spec: {namespaceSelector: {},
  network: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}}}}}
`

// traceNetworkWithKubectl checks how the plugin finds networks, nodes and daemons. The API server has no kubelet to
// pass an exec to, so a daemon that runs doesn't answer.
func traceNetworkWithKubectl(t *testing.T, plane *kube.ControlPlane) {
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, core, create := t.Context(), plane.Client.CoreV1(), metav1.CreateOptions{}
	must(nil, plane.InstallCRDs(ctx))
	apply := exec.CommandContext(ctx, "kubectl", "create", "--validate=false", "-f", "-")
	apply.Stdin = strings.NewReader("---" + networkManifests)
	if out, err := apply.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, phase := range map[string]corev1.PodPhase{"running": corev1.PodRunning, "starting": corev1.PodPending, "windows": ""} {
		must(core.Nodes().Create(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"state": name}}}, create))
		if phase == "" {
			continue
		}
		form := corev1.EnvVar{Name: installation.FormVariable, Value: string(installation.Beside)}
		pod, err := core.Pods("kube-system").Create(ctx, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: "on-" + name, Labels: map[string]string{kubeuser.AppLabel: kubeuser.NodeApp}},
			Spec:       corev1.PodSpec{NodeName: name, HostNetwork: true, Containers: []corev1.Container{{Name: "node", Image: "none", Env: []corev1.EnvVar{form}}}},
		}, create)
		must(pod, err)
		pod.Status.Phase = phase
		must(core.Pods("kube-system").UpdateStatus(ctx, pod, metav1.UpdateOptions{}))
	}
	// Only the zone of the node "starting" has a controller.
	controller, err := core.Pods("kube-system").Create(ctx, &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: "controller", Labels: map[string]string{kubeuser.AppLabel: kubeuser.ControllerApp},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "DaemonSet", Name: "controller", UID: "uid", Controller: new(true)}},
		},
		Spec: corev1.PodSpec{NodeName: "starting", Containers: []corev1.Container{{Name: "controller", Image: "none"}}},
	}, create)
	must(controller, err)
	controller.Status = corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
	must(core.Pods("kube-system").UpdateStatus(ctx, controller, metav1.UpdateOptions{}))
	must(core.Pods("kube-system").Create(ctx, &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "web", Annotations: map[string]string{"k8s.v1.cni.cncf.io/networks": "default/lan"}},
		Spec:       corev1.PodSpec{NodeName: "running", Containers: []corev1.Container{{Name: "web", Image: "none"}}},
	}, create))
	reader := metav1.ObjectMeta{Name: "reader"}
	rule := rbacv1.PolicyRule{APIGroups: []string{"", "k8s.cni.cncf.io"}, Resources: []string{"pods", "network-attachment-definitions"}, Verbs: []string{"get", "list"}}
	must(plane.Client.RbacV1().ClusterRoles().Create(ctx, &rbacv1.ClusterRole{ObjectMeta: reader, Rules: []rbacv1.PolicyRule{rule}}, create))
	must(plane.Client.RbacV1().ClusterRoleBindings().Create(ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: reader, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "reader"}, Subjects: []rbacv1.Subject{{Kind: "User", Name: "reader"}},
	}, create))

	for line, want := range map[string]string{
		"ovn-dhcp trace network lan":                   `exec in pod kube-system/on-running.*running +FAILED.*starting +FAILED.*windows +skipped.*failed on 2 of 3 nodes`,
		"ovn-dhcp trace network lan -l state=starting": `pod kube-system/on-starting is Pending.*failed on 1 of 1 node`,
		"ovn-dhcp trace network lan -l state=windows":  `no node was checked`,
		"ovn-dhcp trace network lan -l state=other":    `matches no node`,
		"ovn-dhcp trace network lan --node windows":    `no pod of the node daemon.*windows +FAILED`,
		"ovn-dhcp trace network lan --node other":      `node "other" not found`,
		"ovn-dhcp trace network lan --as reader":       `may not list nodes.*error: .*pods/exec is forbidden`,
		"ovn-dhcp trace network lan --problems":        `zone running has no working controller.*FAILED: controller on running\n`,
		"ovn-dhcp trace pod kube-system/web -o json":   `controller does not answer: zone running: `,
		"ovn-dhcp trace network campus":                `ClusterUserDefinedNetwork campus is a network of OVN-Kubernetes`,
		"__complete ovn-dhcp trace network/":           `network/campus\nnetwork/lan\n:4`,
	} {
		// The API server needs a moment for new rights.
		poll.Eventually(t, poll.Missing(func() string {
			out, err := exec.CommandContext(ctx, "kubectl", strings.Fields(line)...).CombinedOutput()
			if (err == nil) != strings.HasPrefix(line, "__complete") || !regexp.MustCompile("(?s)"+want).Match(out) {
				return "kubectl " + line + ": want " + want + ":\n" + string(out)
			}
			return ""
		}))
	}
}

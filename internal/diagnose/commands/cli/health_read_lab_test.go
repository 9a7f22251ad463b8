//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestRejectedPodsAreExplained installs the shipped DaemonSet into a namespace of another name, which enforces Pod Security.
// The test takes the part of the DaemonSet's controller: it counts the nodes, and reports the API server's answer in an Event.
func TestRejectedPodsAreExplained(t *testing.T) {
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	plane := kube.New(t, kube.Options{})
	must(nil, plane.InstallCRDs(ctx))
	kubeconfig, err := plane.Kubeconfig("admin", "system:masters")
	must(nil, err)
	manifests := `---
{apiVersion: v1, kind: Namespace, metadata: {name: dhcp, labels: {pod-security.kubernetes.io/enforce: baseline}}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {namespace: dhcp, name: ovn-dhcp-ipam-node}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: ovn-dhcp-ipam-node},
  roleRef: {kind: ClusterRole, name: ovn-dhcp-ipam-node}, subjects: [{kind: ServiceAccount, namespace: dhcp, name: ovn-dhcp-ipam-node}]}
---
{apiVersion: v1, kind: Node, metadata: {name: node1, labels: {kubernetes.io/os: linux}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, annotations: {k8s.v1.cni.cncf.io/networks: lan}}, spec: {nodeName: node1, containers: [{name: c, image: none}]}}
---` + networkManifests
	for user, namespaces := range map[string][]string{"ann": {"default"}, "bob": {"default", "dhcp"}} {
		for _, namespace := range namespaces {
			manifests += fmt.Sprintf(`---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {namespace: %s, name: %s},
  roleRef: {kind: ClusterRole, name: ovn-dhcp-ipam-view}, subjects: [{kind: User, name: %[2]s}]}
`, namespace, user)
		}
	}
	for _, file := range []string{"node.yaml", "view.yaml"} {
		shipped, err := os.ReadFile("../../../../deploy/base/" + file)
		must(nil, err)
		manifests += "---\n" + strings.ReplaceAll(string(shipped), `namespace: "ovn-dhcp-ipam"`, "namespace: dhcp")
	}
	create := exec.CommandContext(ctx, kube.ToolPath(t, "kubectl")+"/kubectl", "--kubeconfig", kubeconfig, "create", "--validate=false", "-f", "-")
	create.Stdin = strings.NewReader(manifests)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	daemonSets := plane.Client.AppsV1().DaemonSets("dhcp")
	daemonSet, err := daemonSets.Get(ctx, kubeuser.NodeApp, metav1.GetOptions{})
	must(nil, err)
	pod := &corev1.Pod{ObjectMeta: daemonSet.Spec.Template.ObjectMeta, Spec: daemonSet.Spec.Template.Spec}
	pod.GenerateName = daemonSet.Name + "-"
	_, rejection := plane.Client.CoreV1().Pods("dhcp").Create(ctx, pod, metav1.CreateOptions{})
	if rejection == nil {
		t.Fatal("the API server accepts the pod")
	}
	must(plane.Client.CoreV1().Events("dhcp").Create(ctx, &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Name: "rejected"},
		InvolvedObject: corev1.ObjectReference{Kind: "DaemonSet", Namespace: "dhcp", Name: daemonSet.Name, UID: daemonSet.UID},
		Type:           corev1.EventTypeWarning, Reason: "FailedCreate", Message: fmt.Sprintf("Error creating: %v", rejection),
	}, metav1.CreateOptions{}))
	daemonSet.Status.ObservedGeneration = daemonSet.Generation
	daemonSet.Status.DesiredNumberScheduled = 1
	must(daemonSets.UpdateStatus(ctx, daemonSet, metav1.UpdateOptions{}))

	quoted := regexp.QuoteMeta(rejection.Error())
	for line, want := range map[string]string{
		"health":            `^OUTAGE: NodeDaemonNotReady .* has 0 of 1 pods.*` + quoted + ` what to do: `,
		"status":            quoted,
		"trace pod web":     quoted,
		"trace network lan": quoted,
		"status --daemon-namespace dhcp --as ann":        `not read: the daemons' pods.*"ann" cannot list`,
		"status --daemon-namespace dhcp --as bob":        `you may not list Nodes.*` + quoted,
		"trace pod web --daemon-namespace dhcp --as bob": quoted,
	} {
		// The API server needs a moment for new rights.
		poll.Eventually(t, poll.Missing(func() string {
			out, messages := runMain(t, strings.Fields(line+" --kubeconfig "+kubeconfig))
			text := strings.Join(strings.Fields(out+messages), " ")
			if !regexp.MustCompile(want).MatchString(text) || strings.Contains(text, "not installed") {
				return fmt.Sprintf("%s: want %s:\n%s%s", line, want, out, messages)
			}
			return ""
		}))
	}
}

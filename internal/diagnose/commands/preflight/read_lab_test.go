//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func TestMain(m *testing.M) { lab.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestPrintedCommandInstalls reads a cluster that has OVN-Kubernetes, and has a shell run the command.
func TestPrintedCommandInstalls(t *testing.T) {
	ctx := t.Context()
	plane := kube.New(t, kube.Options{})
	recorded, err := os.ReadFile("../../../installation/testdata/node-annotations-master.json")
	must(t, err)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node1"}}
	must(t, json.Unmarshal(recorded, &node.Annotations))
	_, err = plane.Client.CoreV1().Nodes().Create(ctx, node, metav1.CreateOptions{})
	must(t, err)
	_, err = plane.Client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "ovn-kubernetes"}}, metav1.CreateOptions{})
	must(t, err)
	for _, ds := range []appsv1.DaemonSet{upstreamNode(), thinMultus("default", "/a/tenants/choice"), thinMultus("kube-system", "/srv/cni")} {
		_, err = plane.Client.AppsV1().DaemonSets(ds.Namespace).Create(ctx, &ds, metav1.CreateOptions{})
		must(t, err)
	}
	admin, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	options := Options{Namespace: "dhcp", Image: "registry.example.com:5000/ipam:1.10", PullSecret: "pull", Kubeconfig: admin}

	nobody, err := plane.Config("nobody")
	must(t, err)
	cluster, err := Read(ctx, nobody, options)
	must(t, err)
	report := Analyze(cluster, options)
	contains(t, report.Text(), "nodes is forbidden", "daemonsets.apps is forbidden")
	if report.Command != "" {
		t.Errorf("a command on a guess: %s", report.Command)
	}

	cluster, err = Read(ctx, plane.Admin, options)
	must(t, err)
	report = Analyze(cluster, options)
	contains(t, report.Text(), "Create the pull secret dhcp/pull")
	contains(t, report.Text(), "whether policies accept our pods in namespace dhcp")
	if strings.Contains(report.Text(), "DPU") || strings.Contains(report.Command, "--set-json") {
		t.Errorf("the cluster has no DPU, and demands nothing of pods:\n%s", report.Text())
	}
	tools := kube.ToolPath(t, "helm", "kubectl")
	shell := exec.CommandContext(ctx, "sh", "-c", report.Command+" --set clusterID=former")
	shell.Dir = "../../../.."
	shell.Env = append(os.Environ(), "PATH="+tools)
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	installed, err := plane.Client.AppsV1().DaemonSets("dhcp").Get(ctx, nodeDaemonSet, metav1.GetOptions{})
	must(t, err)
	spec, err := json.Marshal(installed.Spec)
	must(t, err)
	contains(t, string(spec), `"path":"/srv/cni"`, options.Image, `"imagePullSecrets":[{"name":"pull"}]`, "--annotation-key=ovn-dhcp-ipam/pod-networks")

	for name, label := range map[string]string{"host": "k8s.ovn.org/dpu-host", "dpu": "network.operator.openshift.io/dpu"} {
		labelled := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{label: ""}}}
		_, err = plane.Client.CoreV1().Nodes().Create(ctx, labelled, metav1.CreateOptions{})
		must(t, err)
	}
	cluster, err = Read(ctx, plane.Admin, options)
	must(t, err)
	contains(t, Analyze(cluster, options).Text(), "installed, interconnect", "former; MAC addresses", "2 nodes, where the node daemon won't run")
	if text := Analyze(cluster, options).Text(); strings.Contains(text, "shared-annotation") {
		t.Errorf("an installation with its own annotation needs no setting:\n%s", text)
	}

	recordedKey := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: installation.ConfigMap}, Data: map[string]string{"annotation-key": podnet.Annotation}}
	_, err = plane.Client.CoreV1().ConfigMaps("dhcp").Create(ctx, recordedKey, metav1.CreateOptions{})
	must(t, err)
	sharing := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "web", Annotations: map[string]string{
			podnet.Annotation: `{"default/lan":{"mac_address":"02:00:00:00:00:01","ip_addresses":["192.0.2.7/24"],"ipam_mode":"dhcp","dhcp":{"state":"bound"}}}`,
		}},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "app", Image: "app"}}},
	}
	// The pod is older than the admission policy, which would reject its annotation.
	must(t, plane.Client.AdmissionregistrationV1().ValidatingAdmissionPolicyBindings().Delete(ctx, "ovn-dhcp-ipam-annotation", metav1.DeleteOptions{}))
	poll.Eventually(t, func() error {
		_, err := plane.Client.CoreV1().Pods("default").Create(ctx, sharing, metav1.CreateOptions{})
		return err
	})
	cluster, err = Read(ctx, plane.Admin, options)
	must(t, err)
	report = Analyze(cluster, options)
	contains(t, report.Command, "annotationKey="+podnet.Annotation)
	contains(t, report.Text(), "on 1 pod: default/web", "add the component shared-annotation")
}

// TestKubeOVNIsRead checks that the setting comes from Kube-OVN's own Deployment, and not from a tenant's.
func TestKubeOVNIsRead(t *testing.T) {
	ctx := t.Context()
	plane := kube.New(t, kube.Options{})
	node := kubeOVNNode("kube-system")
	_, err := plane.Client.AppsV1().DaemonSets(node.Namespace).Create(ctx, &node, metav1.CreateOptions{})
	must(t, err)
	controller := func(setting string) *appsv1.Deployment {
		container := corev1.Container{Name: "kube-ovn-controller", Image: "kube-ovn", Args: []string{"--enable-external-vpc=" + setting}}
		ds := daemonSet("", "kube-ovn-controller", container)
		return &appsv1.Deployment{ObjectMeta: ds.ObjectMeta, Spec: appsv1.DeploymentSpec{Selector: ds.Spec.Selector, Template: ds.Spec.Template}}
	}
	analyze := func() Report {
		options := Options{Namespace: "dhcp"}
		cluster, err := Read(ctx, plane.Admin, options)
		must(t, err)
		return Analyze(cluster, options)
	}
	for namespace, setting := range map[string]string{"default": "true", "kube-system": "false"} {
		_, err = plane.Client.AppsV1().Deployments(namespace).Create(ctx, controller(setting), metav1.CreateOptions{})
		must(t, err)
	}
	report := analyze()
	contains(t, report.Text(), "Kube-OVN", "without --enable-external-vpc=true")
	if report.Command != "" {
		t.Errorf("a command, though Kube-OVN would delete our rows: %s", report.Command)
	}

	_, err = plane.Client.AppsV1().Deployments("kube-system").Update(ctx, controller("true"), metav1.UpdateOptions{})
	must(t, err)
	contains(t, analyze().Command, "form=in-place", "--set nonRootSockets=true")
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package preflight

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

func TestRenamedPodsAreListed(t *testing.T) {
	ctx := t.Context()
	plane := kube.New(t, kube.Options{})
	_, err := plane.Client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "prod"}}, metav1.CreateOptions{})
	must(t, err)
	daemons := daemonSet("kube-system", nodeDaemonSet, corev1.Container{Name: "node", Image: "ipam"})
	_, err = plane.Client.AppsV1().DaemonSets(daemons.Namespace).Create(ctx, &daemons, metav1.CreateOptions{})
	must(t, err)
	entry := func(nad, fields string) string {
		return fmt.Sprintf(`{%q:{"mac_address":"02:00:00:00:00:01","ipam_mode":"dhcp",%s}}`, nad, fields)
	}
	const bound = `"ip_addresses":["192.0.2.7/24"],"dhcp":{"state":"bound"}`
	for name, change := range map[string]func(*corev1.Pod){
		"postgres-0": func(p *corev1.Pod) { p.GenerateName, p.Spec.Hostname = "postgres-", "postgres-0" },
		"same-in-default": func(p *corev1.Pod) {
			p.Namespace, p.Annotations[podnet.Annotation] = "default", entry("default/lan", bound)
		},
		"same-chosen":   func(p *corev1.Pod) { p.Spec.Hostname = "db" },
		"same-random":   func(p *corev1.Pod) { p.GenerateName = "same-" },
		"same-vm":       func(p *corev1.Pod) { p.Labels = map[string]string{"kubevirt.io": "virt-launcher"} },
		"same-provided": func(p *corev1.Pod) { p.Annotations[podnet.Annotation] = entry("prod/named", bound) },
		"same-foreign":  func(p *corev1.Pod) { p.Annotations[podnet.Annotation] = entry("prod/lan", `"role":"secondary"`) },
		"same-static": func(p *corev1.Pod) {
			p.Annotations[podnet.Annotation] = entry("prod/lan", bound+`,"static":{"addresses":["192.0.2.7"]}`)
		},
	} {
		pod := &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "prod", Name: name, Annotations: map[string]string{podnet.Annotation: entry("prod/lan", bound)}},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app", Image: "app"}}},
		}
		change(pod)
		_, err := plane.Client.CoreV1().Pods(pod.Namespace).Create(ctx, pod, metav1.CreateOptions{})
		must(t, err)
	}
	options := Options{Namespace: daemons.Namespace}
	cluster, err := Read(ctx, plane.Admin, options)
	must(t, err)
	cluster.NADs = []NAD{{Name: "prod/named", Config: `{"name":"named","type":"ovn-dhcp","netAttachDefName":"prod/named","topology":"localnet",
		"ipam":{"type":"dhcp","provide":[{"option":"host-name","fromArg":"K8S_POD_NAME"}]}}`}}
	text := Analyze(cluster, options).Text()
	contains(t, text, "prod/lan has 1 pod", "prod/postgres-0 as postgres-0-prod", "add --plain-host-names to the chart value node.args")
	if strings.Contains(text, "same-") {
		t.Errorf("the report names a pod that keeps its name:\n%s", text)
	}

	for image, advises := range map[string]bool{"registry.test/ipam:new": false, "registry.test/ipam:v0.10.0": true} {
		present, err := loadManifests(installation.InPlace, Options{Image: image})
		must(t, err)
		upgraded := cluster
		upgraded.DaemonSets = []appsv1.DaemonSet{daemons}
		isNodeDaemon := func(w workload) bool { return w.Name == nodeDaemonSet }
		upgraded.DaemonSets[0].Spec.Template = present.workloads[slices.IndexFunc(present.workloads, isNodeDaemon)].Spec.Template
		if text := Analyze(upgraded, options).Text(); strings.Contains(text, "host names") != advises || !strings.Contains(text, "installed, in-place") {
			t.Errorf("with the present manifests and the image %s, want advice on host names: %v\n%s", image, advises, text)
		}
	}

	for _, flag := range []string{"--plain-host-names", "--dhcp=external"} {
		cluster.nodeDaemons().Spec.Template.Spec.Containers[0].Args = []string{flag}
		if text := Analyze(cluster, options).Text(); strings.Contains(text, "host names") {
			t.Errorf("with %s, the report still speaks of host names:\n%s", flag, text)
		}
	}
}

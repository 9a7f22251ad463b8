// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"bytes"
	"cmp"
	"embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// manifestFiles has the Namespace of each form, and the chart's templates with DaemonSets and Deployments, as "make manifests"
// renders them.
//
//go:embed manifests/*.yaml
var manifestFiles embed.FS

// manifests are those of one form. Their host directories and arguments are the chart's defaults.
type manifests struct {
	namespace corev1.Namespace
	workloads []workload
}

// workload is a DaemonSet or a Deployment. It has the fields that they share, and the number of replicas.
type workload struct {
	metav1.TypeMeta
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Replicas *int32                 `json:"replicas,omitempty"`
		Selector *metav1.LabelSelector  `json:"selector"`
		Template corev1.PodTemplateSpec `json:"template"`
	} `json:"spec"`
}

// manifests returns those that the chart has for a cluster. Unlike the overlay interconnect, it gives the node daemon its sidecar
// where OVN's sockets are not in the directory of Open vSwitch, as on OpenShift.
func (c Cluster) manifests(form installation.Form, o Options) (manifests, error) {
	m, err := loadManifests(form, o)
	if err != nil || form != installation.Interconnect || !c.separatesSockets() {
		return m, err
	}
	withSidecar, err := loadManifests(installation.Beside, o)
	if err != nil {
		return m, err
	}
	isNodeDaemon := func(w workload) bool { return w.Name == nodeDaemonSet }
	m.workloads[slices.IndexFunc(m.workloads, isNodeDaemon)] = withSidecar.workloads[slices.IndexFunc(withSidecar.workloads, isNodeDaemon)]
	return m, nil
}

// separatesSockets reports whether OVN and Open vSwitch have their sockets in different directories.
func (c Cluster) separatesSockets() bool {
	belowRun := func(dir directory) string { return strings.TrimPrefix(cmp.Or(dir.path, defaultRunDir), "/var") }
	return c.isOpenShift() || belowRun(c.ovnRunDir()) != belowRun(c.ovsRunDir())
}

// loadManifests returns the manifests with the options' image, pull secret, labels and annotations.
func loadManifests(form installation.Form, o Options) (m manifests, err error) {
	content, err := manifestFiles.ReadFile("manifests/" + string(form) + ".yaml")
	if err != nil {
		return m, err
	}
	for document := range bytes.SplitSeq(content, []byte("\n---\n")) {
		var w workload
		if err := yaml.Unmarshal(document, &w); err != nil {
			return m, fmt.Errorf("manifests of the form %s: %w", form, err)
		}
		w.Labels = merged(w.Labels, o.Labels)
		w.Annotations = merged(w.Annotations, o.Annotations)
		switch w.Kind {
		case "Namespace":
			m.namespace = corev1.Namespace{TypeMeta: w.TypeMeta, ObjectMeta: w.ObjectMeta}
			m.namespace.Name = o.Namespace
		case "DaemonSet", "Deployment":
			w.Namespace = ""
			applyOptions(&w.Spec.Template, o)
			m.workloads = append(m.workloads, w)
		}
	}
	return m, nil
}

func applyOptions(pod *corev1.PodTemplateSpec, o Options) {
	pod.Labels = merged(pod.Labels, o.Labels)
	pod.Annotations = merged(pod.Annotations, o.Annotations)
	if o.PullSecret != "" {
		pod.Spec.ImagePullSecrets = []corev1.LocalObjectReference{{Name: o.PullSecret}}
	}
	if o.Image == "" {
		return
	}
	for _, container := range containersOf(&pod.Spec) {
		container.Image = o.Image
	}
}

// merged returns the entries of both maps. Those of own take precedence.
func merged(own, further map[string]string) map[string]string {
	if len(further) == 0 {
		return own
	}
	all := maps.Clone(further)
	maps.Copy(all, own)
	return all
}

// containersOf returns all containers of a pod, for changing them.
func containersOf(pod *corev1.PodSpec) (all []*corev1.Container) {
	for _, list := range [][]corev1.Container{pod.InitContainers, pod.Containers} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}

func (w workload) isDaemonSet() bool { return w.Kind == "DaemonSet" }

// pods returns how many pods the workload has in a cluster with so many nodes.
func (w workload) pods(nodes int) int {
	if w.isDaemonSet() {
		return max(nodes, 1)
	}
	return int(ptr.Deref(w.Spec.Replicas, 1))
}

// pod returns a pod as the workload's controller would create it. It has an owner, because some policies reject pods without one.
func (w workload) pod() *corev1.Pod {
	template := w.Spec.Template.DeepCopy()
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.Name = w.Name + "-preflight"
	owner := metav1.OwnerReference{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: w.Name, UID: "dry-run", Controller: new(true)}
	if w.isDaemonSet() {
		owner.Kind = w.Kind
	}
	pod.OwnerReferences = []metav1.OwnerReference{owner}
	return pod
}

func (w workload) daemonSet(pod corev1.PodTemplateSpec) *appsv1.DaemonSet {
	return &appsv1.DaemonSet{ObjectMeta: w.ObjectMeta, Spec: appsv1.DaemonSetSpec{Selector: w.Spec.Selector, Template: pod}}
}

func (w workload) deployment(pod corev1.PodTemplateSpec) *appsv1.Deployment {
	return &appsv1.Deployment{ObjectMeta: w.ObjectMeta, Spec: appsv1.DeploymentSpec{Replicas: w.Spec.Replicas, Selector: w.Spec.Selector, Template: pod}}
}

// priorityClasses returns those of all workloads.
func (m manifests) priorityClasses() (names []string) {
	for _, w := range m.workloads {
		if name := w.Spec.Template.Spec.PriorityClassName; name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

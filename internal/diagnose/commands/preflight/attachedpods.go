// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/pager"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// AttachedPod is a pod that a node daemon has attached to a network.
type AttachedPod struct {
	// Pod has only the metadata, the node and the host name.
	Pod *corev1.Pod
	// Entries are those that a node daemon has written, by NAD key.
	Entries map[string]podnet.Entry
}

func (p AttachedPod) name() string { return p.Pod.Namespace + "/" + p.Pod.Name }

// readAttachedPods returns the attached pods that have not ended.
func readAttachedPods(ctx context.Context, client kubernetes.Interface) (attached []AttachedPod, err error) {
	pods := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, options)
	})
	err = pods.EachListItem(ctx, metav1.ListOptions{FieldSelector: "status.phase!=Succeeded,status.phase!=Failed"}, func(object runtime.Object) error {
		pod := object.(*corev1.Pod)
		if entries := entriesOfNodeDaemon(pod); len(entries) > 0 {
			kept := &corev1.Pod{ObjectMeta: pod.ObjectMeta, Spec: corev1.PodSpec{NodeName: pod.Spec.NodeName, Hostname: pod.Spec.Hostname}}
			kept.ManagedFields = nil
			attached = append(attached, AttachedPod{Pod: kept, Entries: entries})
		}
		return nil
	})
	return attached, err
}

// entriesOfNodeDaemon leaves out the entries of OVN-Kubernetes, and those that can't be read.
func entriesOfNodeDaemon(pod *corev1.Pod) map[string]podnet.Entry {
	entries := map[string]podnet.Entry{}
	networks, _ := podnet.AnnotationKeyOf(pod).Networks(pod)
	for _, nadKey := range networks.Keys() {
		if entry, _, err := networks.Entry(nadKey); err == nil && entry.DHCP.State != "" {
			entries[nadKey] = entry
		}
	}
	return entries
}

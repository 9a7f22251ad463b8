// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/retry"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// conflictBackoff outlasts a burst of the daemons' writes to one pod.
var conflictBackoff = wait.Backoff{Steps: 50, Duration: 10 * time.Millisecond, Jitter: 1}

func (c *cluster) getPod(namespace, name string) (*corev1.Pod, error) {
	return c.Client.CoreV1().Pods(namespace).Get(context.Background(), name, metav1.GetOptions{})
}

func (c *cluster) putPod(pod *corev1.Pod) (*corev1.Pod, error) {
	created, err := c.createPod(pod)
	if apierrors.IsAlreadyExists(err) {
		return c.replacePod(pod)
	}
	if err != nil {
		return nil, err
	}
	if pod.Status.Phase == "" && maps.Equal(created.Annotations, pod.Annotations) {
		return created, nil
	}
	return c.overwritePod(pod)
}

// createPod creates a pod without its status and its protected annotations.
func (c *cluster) createPod(pod *corev1.Pod) (created *corev1.Pod, err error) {
	fresh := pod.DeepCopy()
	fresh.UID = ""
	fresh.ResourceVersion = ""
	c.copyProtected(fresh, &corev1.Pod{})
	if name := podnet.VMName(pod); name != "" {
		vm := types.NamespacedName{Namespace: pod.Namespace, Name: name}
		c.awaitLaunchTime(vm, pod.CreationTimestamp.Time)
		defer func() { c.lastLaunches.Store(vm, time.Now()) }()
	}
	err = c.CreateIn(context.Background(), pod.Namespace, func() error {
		created, err = c.Client.CoreV1().Pods(pod.Namespace).Create(context.Background(), fresh, metav1.CreateOptions{})
		return err
	})
	return created, err
}

// awaitLaunchTime waits until a new pod of a VM gets at least the wanted creation time, and a later one than the VM's
// other pods. The API server sets that time in whole seconds, and tests are faster than KubeVirt.
func (c *cluster) awaitLaunchTime(vm types.NamespacedName, wanted time.Time) {
	time.Sleep(time.Until(wanted))
	if last, ok := c.lastLaunches.Load(vm); ok {
		time.Sleep(time.Until(last.(time.Time).Truncate(time.Second).Add(time.Second)))
	}
}

// replacePod overwrites the existing pod of the same name. If that has another UID, it is deleted first.
func (c *cluster) replacePod(pod *corev1.Pod) (*corev1.Pod, error) {
	existing, err := c.getPod(pod.Namespace, pod.Name)
	if err != nil {
		return nil, err
	}
	if pod.UID == "" || pod.UID == existing.UID {
		return c.overwritePod(pod)
	}
	if err := c.remove("pod", pod.Namespace, pod.Name); err != nil {
		return nil, err
	}
	return c.putPod(pod)
}

func (c *cluster) overwritePod(pod *corev1.Pod) (*corev1.Pod, error) {
	err := c.changePod(pod.Namespace, pod.Name, func(stored *corev1.Pod) {
		stored.Labels = maps.Clone(pod.Labels)
		stored.Annotations = maps.Clone(pod.Annotations)
		if pod.Status.Phase != "" {
			class := stored.Status.QOSClass // The API server has set it, and it can't change.
			stored.Status = pod.Status
			stored.Status.QOSClass = class
		}
	})
	if err != nil {
		return nil, err
	}
	return c.getPod(pod.Namespace, pod.Name)
}

// changePod makes each part of a change by the request that the API has for it.
func (c *cluster) changePod(namespace, name string, change func(*corev1.Pod)) error {
	var before, after *corev1.Pod
	err := retry.RetryOnConflict(conflictBackoff, func() (err error) {
		if before, err = c.getPod(namespace, name); err != nil {
			return err
		}
		after = before.DeepCopy()
		change(after)
		return c.updatePod(before, after)
	})
	if err != nil {
		return err
	}
	if err := c.patchStatus(before, after); err != nil {
		return err
	}
	if before.DeletionTimestamp == nil && after.DeletionTimestamp != nil {
		// The pod stays in the API, since no kubelet ends it.
		return c.Client.CoreV1().Pods(namespace).Delete(context.Background(), name, metav1.DeleteOptions{GracePeriodSeconds: new(int64(1))})
	}
	return nil
}

// updatePod writes a pod's metadata and spec. It writes the protected annotations in the name of the node daemon.
func (c *cluster) updatePod(before, after *corev1.Pod) error {
	allowed := after.DeepCopy()
	allowed.DeletionTimestamp = before.DeletionTimestamp
	c.copyProtected(allowed, before)
	updated, err := c.Client.CoreV1().Pods(after.Namespace).Update(context.Background(), allowed, metav1.UpdateOptions{})
	if err != nil || maps.Equal(allowed.Annotations, after.Annotations) {
		return err
	}
	daemon, err := c.clientOf(identity{nodeAccount, after.Spec.NodeName})
	if err != nil {
		return err
	}
	c.copyProtected(updated, after)
	// The metadata includes the resource version, so a concurrent change is a conflict.
	return replaceByStatus(daemon, updated, "/metadata", updated.ObjectMeta)
}

func (c *cluster) patchStatus(before, after *corev1.Pod) error {
	if equality.Semantic.DeepEqual(before.Status, after.Status) {
		return nil
	}
	return replaceByStatus(c.Client, after, "/status", after.Status)
}

// replaceByStatus replaces a part of a pod through the subresource status.
func replaceByStatus(client *kubernetes.Clientset, pod *corev1.Pod, path string, value any) error {
	patch, err := json.Marshal([]map[string]any{{"op": "replace", "path": path, "value": value}})
	if err != nil {
		return err
	}
	_, err = client.CoreV1().Pods(pod.Namespace).Patch(context.Background(), pod.Name, types.JSONPatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// copyProtected copies the annotations that the admission policies let no user write.
func (c *cluster) copyProtected(to, from *corev1.Pod) {
	if !c.shipped {
		return
	}
	for _, key := range []string{podnet.Annotation, podnet.OwnAnnotation} {
		delete(to.Annotations, key)
		if value, ok := from.Annotations[key]; ok {
			metav1.SetMetaDataAnnotation(&to.ObjectMeta, key, value)
		}
	}
}

func (c *cluster) clientOf(id identity) (*kubernetes.Clientset, error) {
	path, err := c.kubeconfigOf(id)
	if err != nil {
		return nil, err
	}
	config, err := clientcmd.BuildConfigFromFlags("", path)
	if err != nil {
		return nil, err
	}
	return kubernetes.NewForConfig(config)
}

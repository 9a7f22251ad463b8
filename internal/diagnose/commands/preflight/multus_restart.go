// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"context"
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// Multus reads its configuration only when it starts, so an edit counts only once its pods have been restarted.

// lastChangeOfData returns when a client that has written a ConfigMap's data last changed it, or the zero Time if that is not recorded.
func lastChangeOfData(configMap *corev1.ConfigMap) (last time.Time) {
	for _, write := range configMap.ManagedFields {
		if write.Time != nil && write.FieldsV1 != nil && strings.Contains(write.FieldsV1.String(), `"f:data"`) && write.Time.After(last) {
			last = write.Time.Time
		}
	}
	return last
}

// checkMultusRestarted returns an error unless all pods of Multus have its present arguments, and have started since its ConfigMap changed.
func checkMultusRestarted(ctx context.Context, client kubernetes.Interface, ds *appsv1.DaemonSet, changed time.Time) error {
	if ds.Status.UpdatedNumberScheduled < ds.Status.CurrentNumberScheduled {
		return fmt.Errorf("the rollout of %s is not complete", nameOf(ds))
	}
	if changed.IsZero() {
		return nil
	}
	pods, err := client.CoreV1().Pods(ds.Namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(ds.Spec.Selector)})
	if err != nil {
		return fmt.Errorf("find out whether Multus has read its ConfigMap: %w", err)
	}
	for _, pod := range pods.Items {
		for _, container := range pod.Status.ContainerStatuses {
			if running := container.State.Running; running != nil && running.StartedAt.Time.Before(changed) {
				return fmt.Errorf("pod %s/%s is older than the last change of its ConfigMap, which Multus reads only at its start", pod.Namespace, pod.Name)
			}
		}
	}
	return nil
}

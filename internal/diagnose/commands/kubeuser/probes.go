// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PodsWithFailedProbes returns the names of the pods for which an Event reports a failed probe since some time.
func (u *User) PodsWithFailedProbes(ctx context.Context, namespace string, since time.Time) (map[string]bool, error) {
	pods := map[string]bool{}
	options := metav1.ListOptions{FieldSelector: "involvedObject.kind=Pod,reason=Unhealthy"}
	err := eachPage(ctx, options, u.typed.CoreV1().Events(namespace).List, func(events *corev1.EventList) error {
		for _, e := range events.Items {
			if e.LastTimestamp.After(since) {
				pods[e.InvolvedObject.Name] = true
			}
		}
		return nil
	})
	return pods, err
}

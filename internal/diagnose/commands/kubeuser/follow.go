// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/watch"
)

// FollowPods calls begin, and then changed for each pod that EachPod would see. It calls changed again for each of
// them that changes, and for each on which something is reported after begin was called, or is over. It returns nil
// when the API server ends that, as it does after a while.
func (u *User) FollowPods(ctx context.Context, namespace, node string, begin func(), changed func(*corev1.Pod)) error {
	ctx, cancel := context.WithCancel(ctx) // ends the watches
	defer cancel()
	pods, events := u.typed.CoreV1().Pods(namespace), u.typed.CoreV1().Events(namespace)
	latest, unread := events.List(ctx, metav1.ListOptions{Limit: 1})
	begin()
	version := ""
	if err := eachPage(ctx, u.podsOn(node), pods.List, func(list *corev1.PodList) error {
		version = list.ResourceVersion
		for i := range list.Items {
			changed(&list.Items[i])
		}
		return nil
	}); err != nil {
		return fmt.Errorf("read pods: %w", err)
	}
	options := u.podsOn(node)
	options.ResourceVersion = version
	podWatch, err := pods.Watch(ctx, options)
	if apierrors.IsForbidden(err) { // the API's message doesn't name what is forbidden
		return fmt.Errorf("the right to watch pods is missing: %w", err)
	}
	if err != nil {
		return fmt.Errorf("watch pods: %w", err)
	}
	var reports <-chan watch.Event // none without the rights
	if unread == nil {
		onPods := fields.OneTermEqualSelector("involvedObject.kind", "Pod").String()
		if eventWatch, err := events.Watch(ctx, metav1.ListOptions{ResourceVersion: latest.ResourceVersion, FieldSelector: onPods}); err == nil {
			reports = eventWatch.ResultChan()
		}
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case now := <-podWatch.ResultChan():
			pod, ok := now.Object.(*corev1.Pod)
			if !ok {
				return nil
			}
			if now.Type != watch.Deleted {
				changed(pod)
			}
		case now := <-reports:
			event, ok := now.Object.(*corev1.Event)
			if !ok {
				return nil
			}
			if now.Type == watch.Deleted || !concerns(event) {
				continue
			}
			pod, err := u.GetPod(ctx, event.InvolvedObject.Namespace, event.InvolvedObject.Name)
			if err == nil && (node == "" || pod.Spec.NodeName == node) {
				changed(pod)
			}
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// EachWithConditions calls see for the objects of the kind MultiNetworkPolicy, NetworkQoS or NetworkGrant. Namespace ""
// stands for all. A cluster that lacks the kind has none.
func (u *User) EachWithConditions(ctx context.Context, kind, namespace string, see func(*unstructured.Unstructured, []metav1.Condition)) error {
	resources := optional()[kind]
	if kind == v1alpha1.NetworkGrantKind {
		resources = append(resources, v1alpha1.NetworkGrantResource())
	}
	for _, resource := range resources {
		err := u.eachObject(ctx, resource, namespace, func(object *unstructured.Unstructured) { see(object, conditionsOf(object)) })
		if !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// ObjectWarnings returns the controller's latest warning for each reason and object other than a pod, unless it has
// reported the problem's end. Namespace "" stands for all.
func (u *User) ObjectWarnings(ctx context.Context, namespace string) ([]corev1.Event, error) {
	options := metav1.ListOptions{FieldSelector: "involvedObject.kind!=Pod,involvedObject.kind!=VirtualMachineInstance,source=" + podevent.ControllerComponent}
	latest := map[string]corev1.Event{}
	err := eachPage(ctx, options, u.typed.CoreV1().Events(namespace).List, func(events *corev1.EventList) error {
		for _, e := range events.Items {
			// The namespace is part of the key, so that a tenant's Event can't withdraw one of another namespace.
			key := path.Join(e.Namespace, string(e.InvolvedObject.UID), e.Reason)
			if order, err := resourceversion.CompareResourceVersion(e.ResourceVersion, latest[key].ResourceVersion); err != nil || order > 0 {
				latest[key] = e
			}
		}
		return nil
	})
	var warnings []corev1.Event
	for _, key := range slices.Sorted(maps.Keys(latest)) {
		if latest[key].Type == corev1.EventTypeWarning {
			warnings = append(warnings, latest[key])
		}
	}
	return warnings, err
}

// componentApps are the values of AppLabel for all programs of an installation.
var componentApps = []string{NodeApp, ControllerApp, "ovn-dhcp-ipam-dhcp", "ovn-dhcp-ipam-services", "ovn-dhcp-ipam-crd"}

// EachComponentPod is like EachDaemon, and includes the optional programs.
func (u *User) EachComponentPod(ctx context.Context, namespace string, see func(*corev1.Pod)) error {
	return u.eachLabeledPod(ctx, namespace, AppLabel+" in ("+strings.Join(componentApps, ",")+")", see)
}

// Rollout is the state of a DaemonSet or Deployment.
type Rollout struct {
	// App is its pods' value of AppLabel.
	App        string
	Desired    int
	IsUpdating bool
}

// Rollouts returns the state of an installation's DaemonSets and Deployments.
func (u *User) Rollouts(ctx context.Context, namespace string) ([]Rollout, error) {
	daemonSets, err := u.typed.AppsV1().DaemonSets(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	deployments, err := u.typed.AppsV1().Deployments(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	var all []Rollout
	for _, d := range daemonSets.Items {
		s := d.Status
		isUpdating := s.ObservedGeneration < d.Generation || s.UpdatedNumberScheduled < s.DesiredNumberScheduled
		all = append(all, Rollout{App: d.Spec.Template.Labels[AppLabel], Desired: int(s.DesiredNumberScheduled), IsUpdating: isUpdating})
	}
	for _, d := range deployments.Items {
		s := d.Status
		desired := *d.Spec.Replicas // The API server sets a default.
		isUpdating := s.ObservedGeneration < d.Generation || s.UpdatedReplicas < max(desired, s.Replicas)
		all = append(all, Rollout{App: d.Spec.Template.Labels[AppLabel], Desired: int(desired), IsUpdating: isUpdating})
	}
	return slices.DeleteFunc(all, func(r Rollout) bool { return !slices.Contains(componentApps, r.App) }), nil
}

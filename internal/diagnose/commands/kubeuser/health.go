// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
)

// EachWithConditions calls see for the objects of the kind MultiNetworkPolicy, NetworkQoS or NetworkGrant. Namespace ""
// stands for all. A cluster that lacks the kind has none.
func (u *User) EachWithConditions(ctx context.Context, kind, namespace string, see func(*unstructured.Unstructured, []metav1.Condition)) error {
	resources := kubestatus.Kinds()[kind]
	if kind == v1alpha1.NetworkGrantKind {
		resources = append(resources, v1alpha1.NetworkGrantResource())
	}
	for _, resource := range resources {
		err := u.EachOfResource(ctx, resource, namespace, func(object *unstructured.Unstructured) { see(object, kubestatus.ConditionsOf(object)) })
		if !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"
	"fmt"
	"slices"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
)

// Owners returns the objects that create the pods of an installation's programs. unread has the errors by kind.
func (u *User) Owners(ctx context.Context, namespace string) (owners []kuberules.Owner, unread map[string]error) {
	apps := u.typed.AppsV1()
	all := metav1.ListOptions{}
	kinds := []struct {
		name string
		list func() ([]kuberules.Owner, error)
	}{
		{"DaemonSet", func() ([]kuberules.Owner, error) {
			list, err := apps.DaemonSets(namespace).List(ctx, all)
			if err != nil {
				return nil, err
			}
			return ownersAmong(list.Items, kuberules.OfDaemonSet), nil
		}},
		{"Deployment", func() ([]kuberules.Owner, error) {
			list, err := apps.Deployments(namespace).List(ctx, all)
			if err != nil {
				return nil, err
			}
			return ownersAmong(list.Items, kuberules.OfDeployment), nil
		}},
		{"ReplicaSet", func() ([]kuberules.Owner, error) {
			list, err := apps.ReplicaSets(namespace).List(ctx, all)
			if err != nil {
				return nil, err
			}
			isOfDeployment := func(r appsv1.ReplicaSet) bool {
				owner := metav1.GetControllerOf(&r)
				return owner != nil && owner.Kind == "Deployment"
			}
			return ownersAmong(slices.DeleteFunc(list.Items, isOfDeployment), kuberules.OfReplicaSet), nil
		}},
		{"StatefulSet", func() ([]kuberules.Owner, error) {
			list, err := apps.StatefulSets(namespace).List(ctx, all)
			if err != nil {
				return nil, err
			}
			return ownersAmong(list.Items, kuberules.OfStatefulSet), nil
		}},
		{"Job", func() ([]kuberules.Owner, error) {
			list, err := u.typed.BatchV1().Jobs(namespace).List(ctx, all)
			if err != nil {
				return nil, err
			}
			return ownersAmong(list.Items, kuberules.OfJob), nil
		}},
	}
	found := make([][]kuberules.Owner, len(kinds))
	errs := make([]error, len(kinds))
	var reading sync.WaitGroup
	for i, kind := range kinds {
		reading.Go(func() { found[i], errs[i] = kind.list() })
	}
	reading.Wait()
	unread = map[string]error{}
	for i, kind := range kinds {
		if errs[i] != nil && !apierrors.IsNotFound(errs[i]) { // A server can lack a whole group.
			unread[kind.name] = errs[i]
		}
	}
	return slices.Concat(found...), unread
}

// ownersAmong returns those objects whose pods run one of our programs.
func ownersAmong[T any](items []T, read func(*T) kuberules.Owner) (owners []kuberules.Owner) {
	for i := range items {
		if owner := read(&items[i]); slices.Contains(componentApps, owner.App()) {
			owners = append(owners, owner)
		}
	}
	return owners
}

// EachWarningIn calls see for all Events of type Warning in a namespace.
func (u *User) EachWarningIn(ctx context.Context, namespace string, see func(*corev1.Event)) error {
	options := metav1.ListOptions{FieldSelector: "type=" + corev1.EventTypeWarning}
	return eachPage(ctx, options, u.typed.CoreV1().Events(namespace).List, func(events *corev1.EventList) error {
		for i := range events.Items {
			see(&events.Items[i])
		}
		return nil
	})
}

// CheckKubelet returns an error if a node is known to be unreachable. The API server would let a request for an exec or a log
// on that node wait until its own connection times out.
func (u *User) CheckKubelet(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	node, err := u.typed.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	if err != nil || !kuberules.IsUnreachable(node) { // A user who may not read Nodes waits for the request's timeout.
		return nil
	}
	return fmt.Errorf("the Node %s is not ready, because its kubelet has stopped reporting", name)
}

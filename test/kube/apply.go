// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
)

// irregularResources lists the resources whose names don't follow from their kinds.
var irregularResources = map[string]string{
	"NetworkAttachmentDefinition": "network-attachment-definitions",
	"MultiNetworkPolicy":          "multi-networkpolicies",
}

// ResourceOf returns the resource of a kind, without asking the API server.
func ResourceOf(kind schema.GroupVersionKind) schema.GroupVersionResource {
	if resource, ok := irregularResources[kind.Kind]; ok {
		return kind.GroupVersion().WithResource(resource)
	}
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	return resource
}

// Apply creates or changes an object, including its status. It creates the object's namespace if that is missing.
func (c *ControlPlane) Apply(ctx context.Context, u *unstructured.Unstructured) error {
	objects := c.Dynamic.Resource(ResourceOf(u.GroupVersionKind())).Namespace(u.GetNamespace())
	options := metav1.ApplyOptions{FieldManager: fieldOwner, Force: true}
	err := c.CreateIn(ctx, u.GetNamespace(), func() error {
		_, err := objects.Apply(ctx, u.GetName(), u, options)
		return err
	})
	if err == nil && u.Object["status"] != nil {
		_, err = objects.ApplyStatus(ctx, u.GetName(), u, options)
	}
	if err != nil {
		return fmt.Errorf("apply %s %s: %w", u.GetKind(), u.GetName(), err)
	}
	return nil
}

// ReplaceSpec is like Apply, but of an existing object it replaces only the spec. Unlike Apply, it can change a selector to
// the empty one, which server-side apply turns into null.
func (c *ControlPlane) ReplaceSpec(ctx context.Context, u *unstructured.Unstructured) error {
	patch, err := json.Marshal([]map[string]any{{"op": "replace", "path": "/spec", "value": u.Object["spec"]}})
	if err != nil {
		return err
	}
	objects := c.Dynamic.Resource(ResourceOf(u.GroupVersionKind())).Namespace(u.GetNamespace())
	_, err = objects.Patch(ctx, u.GetName(), types.JSONPatchType, patch, metav1.PatchOptions{})
	if apierrors.IsNotFound(err) {
		return c.Apply(ctx, u)
	}
	return err
}

// CreateIn calls create, which creates an object in a namespace. If that namespace is missing, CreateIn creates it, and
// calls create again.
func (c *ControlPlane) CreateIn(ctx context.Context, namespace string, create func() error) error {
	if err := create(); namespace == "" || !apierrors.IsNotFound(err) {
		return err
	}
	missing := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	_, err := c.Client.CoreV1().Namespaces().Create(ctx, missing, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return err
	}
	return create()
}

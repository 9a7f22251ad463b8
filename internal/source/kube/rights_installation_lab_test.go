//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// installationUse returns a use of a new installation.
func installationUse(name string, do func(context.Context, *installation.Cluster) error) use {
	return use{name, func(ctx context.Context, w *rightsWorld, c *Client) error {
		namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: w.name()}}
		if _, err := w.cluster.Client.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{}); err != nil {
			return err
		}
		cluster, err := installation.NewCluster(c.RESTConfig(), namespace.Name, w.log)
		if err != nil {
			return err
		}
		return do(ctx, cluster)
	}}
}

var checkForm = installationUse("check the form", func(ctx context.Context, c *installation.Cluster) error {
	return c.CheckForm(ctx, installation.InPlace, "")
})

var identifyCluster = installationUse("identify the cluster", func(ctx context.Context, c *installation.Cluster) error {
	_, err := c.ID(ctx)
	return err
})

var chooseKey = installationUse("choose and change the annotation's key", func(ctx context.Context, c *installation.Cluster) error {
	for _, key := range []podnet.AnnotationKey{"", podnet.Annotation, podnet.OwnAnnotation} {
		if _, err := c.ChooseAnnotationKey(ctx, key); err != nil {
			return err
		}
	}
	return nil
})

// createCRDs deletes all CRDs first. Its rights are the last in the manifest that concern custom resources.
var createCRDs = use{"create the CRDs", func(ctx context.Context, w *rightsWorld, c *Client) error {
	crds := w.cluster.Dynamic.Resource(schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"})
	if err := crds.DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}); err != nil {
		return err
	}
	err := poll.Wait(ctx, func() error {
		left, err := crds.List(ctx, metav1.ListOptions{})
		if err == nil && len(left.Items) > 0 {
			return errors.New("CRDs are still being deleted")
		}
		return err
	})
	if err != nil {
		return err
	}
	cluster, err := installation.NewCluster(c.RESTConfig(), metav1.NamespaceDefault, w.log)
	if err != nil {
		return err
	}
	return cluster.EnsureCRDs(ctx)
}}

// createGrantCRD deletes the CRD first, so its role has to follow that of serveGrant in the manifest.
var createGrantCRD = use{"install the CRD of grants", func(ctx context.Context, w *rightsWorld, c *Client) error {
	resource := v1alpha1.NetworkGrantResource()
	err := poll.Wait(ctx, poll.True("the CRD's deletion", func() bool {
		return apierrors.IsNotFound(w.cluster.Dynamic.Resource(definitionResource).Delete(ctx, resource.GroupResource().String(), metav1.DeleteOptions{}))
	}))
	cluster, clusterErr := installation.NewCluster(c.RESTConfig(), metav1.NamespaceDefault, w.log)
	if err := errors.Join(err, clusterErr); err != nil {
		return err
	}
	return cluster.EnsureGrantCRD(ctx)
}}

var serveGrant = use{"follow a grant, and write its status", func(ctx context.Context, w *rightsWorld, c *Client) error {
	resource := v1alpha1.NetworkGrantResource()
	return w.follow(ctx, c.NewSource("").WithGrants(), func(ctx context.Context, s *Source, name string) error {
		spec := map[string]any{"network": map[string]any{"name": "lan"}, "namespaces": []any{"a"}, "privileges": map[string]any{"stations": int64(1)}}
		grant := &unstructured.Unstructured{Object: map[string]any{"spec": spec}}
		grant.SetGroupVersionKind(v1alpha1.GroupVersion().WithKind(v1alpha1.NetworkGrantKind))
		grant.SetName(name)
		grant, err := w.cluster.Dynamic.Resource(resource).Create(ctx, grant, metav1.CreateOptions{})
		if err != nil {
			return err
		}
		ready := metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Granted", ObservedGeneration: 1}
		s.SetGrantStatuses(map[types.UID]v1alpha1.NetworkGrantStatus{grant.GetUID(): {Conditions: []metav1.Condition{ready}}})
		return poll.Wait(ctx, poll.True("the status", func() bool {
			stored := s.Object(v1alpha1.NetworkGrantKind, "", name)
			return stored != nil && stored.Object["status"] != nil
		}))
	})
}}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func clusterwideResource() schema.GroupVersionResource {
	return v1.GroupVersion().WithResource("clusteruserdefinednetworks")
}

func namespacedResource() schema.GroupVersionResource {
	return v1.GroupVersion().WithResource("userdefinednetworks")
}

func nadResource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"}
}

// typed makes an informer keep its objects as T. An object that doesn't fit T, because its CRD is a
// different one, stays as it is, and get doesn't find it.
func typed[T any](object any) (any, error) {
	u, ok := object.(*unstructured.Unstructured)
	if !ok {
		return object, nil
	}
	t := new(T)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, t); err != nil {
		return object, nil
	}
	return t, nil
}

// get returns an object of an informer. The caller must not change it.
func get[T any](informer cache.SharedIndexInformer, key string) (_ *T, there bool) {
	object, _, _ := informer.GetStore().GetByKey(key) // a store in memory has no errors
	t, ok := object.(*T)
	return t, ok
}

// nadsOf returns the NADs with this name in all namespaces.
func (c *Controller) nadsOf(name string) []*podnet.NetworkAttachmentDefinition {
	objects, _ := c.nads.GetIndexer().ByIndex(byName, name) // can't fail: the index exists
	var nads []*podnet.NetworkAttachmentDefinition
	for _, object := range objects {
		if nad, ok := object.(*podnet.NetworkAttachmentDefinition); ok {
			nads = append(nads, nad)
		}
	}
	return nads
}

// users returns the pods that a NAD attaches, including finished ones, as namespace/name.
func (c *Controller) users(ctx context.Context, nad *podnet.NetworkAttachmentDefinition) ([]string, error) {
	pods, err := c.metadata.Resource(schema.GroupVersionResource{Version: "v1", Resource: "pods"}).Namespace(nad.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list pods of namespace %s: %w", nad.Namespace, err)
	}
	var users []string
	for _, pod := range pods.Items {
		networks, err := c.annotation.Networks(&pod)
		// An annotation that can't be read may name any NAD.
		if err != nil || slices.ContainsFunc(networks.Keys(), func(key string) bool { return podnet.NADName(key) == nad.Namespace+"/"+nad.Name }) {
			users = append(users, nad.Namespace+"/"+pod.Name)
		}
	}
	return users, nil
}

func (c *Controller) getNAD(ctx context.Context, namespace, name string) (*podnet.NetworkAttachmentDefinition, error) {
	u, err := c.dynamic.Resource(nadResource()).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read NetworkAttachmentDefinition [%s/%s]: %w", namespace, name, err)
	}
	nad := &podnet.NetworkAttachmentDefinition{}
	return nad, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, nad)
}

// writeNAD creates a NAD, or updates one that was read before. An update fails if somebody has changed the NAD since.
func (c *Controller) writeNAD(ctx context.Context, nad *podnet.NetworkAttachmentDefinition) error {
	nads, doing := c.dynamic.Resource(nadResource()).Namespace(nad.Namespace), "create"
	object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(nad)
	switch u := (&unstructured.Unstructured{Object: object}); {
	case err != nil:
	case nad.ResourceVersion == "":
		_, err = nads.Create(ctx, u, metav1.CreateOptions{})
	default:
		doing = "update"
		_, err = nads.Update(ctx, u, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("%s NetworkAttachmentDefinition [%s/%s]: %w", doing, nad.Namespace, nad.Name, err)
	}
	return nil
}

// deleteNAD deletes a NAD. It fails if somebody has changed the NAD since it was read.
func (c *Controller) deleteNAD(ctx context.Context, nad *podnet.NetworkAttachmentDefinition) error {
	err := c.dynamic.Resource(nadResource()).Namespace(nad.Namespace).Delete(ctx, nad.Name, metav1.DeleteOptions{
		Preconditions: &metav1.Preconditions{UID: &nad.UID, ResourceVersion: &nad.ResourceVersion},
	})
	if err != nil {
		return fmt.Errorf("delete NetworkAttachmentDefinition [%s/%s]: %w", nad.Namespace, nad.Name, err)
	}
	return nil
}

// setFinalizers replaces a network's finalizers if they differ. It fails if somebody has changed
// the network since it was read. It sends only the finalizers, since the network can have fields
// that we don't know.
func (c *Controller) setFinalizers(ctx context.Context, network *v1.ClusterUserDefinedNetwork, finalizers []string) error {
	if slices.Equal(network.Finalizers, finalizers) {
		return nil
	}
	patch, _ := json.Marshal(map[string]any{"metadata": map[string]any{ // strings can't fail to marshal
		"uid": network.UID, "resourceVersion": network.ResourceVersion, "finalizers": finalizers,
	}})
	now, err := c.dynamic.Resource(clusterwideResource()).Patch(ctx, network.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return fmt.Errorf("set finalizers of network %s: %w", network.Name, err)
	}
	network.ResourceVersion = now.GetResourceVersion()
	return nil
}

// stale reports whether a write failed because the object has changed, is gone, or exists already.
func stale(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsNotFound(err) || apierrors.IsAlreadyExists(err)
}

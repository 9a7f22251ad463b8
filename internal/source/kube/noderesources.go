// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"encoding/json"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// NodeResources implements cniserver.NodeResources.
type NodeResources struct {
	client    *Client
	namespace string
}

// NodeResources returns what a node daemon needs to offer resources. The nodes' Leases are in the given namespace.
func (c *Client) NodeResources(namespace string) NodeResources { return NodeResources{c, namespace} }

// FollowNADs reports only the NADs that name one of our resources, and keeps no others in memory.
func (r NodeResources) FollowNADs(ctx context.Context, changed func(namespace, name string, nad *unstructured.Unstructured), synced func()) error {
	if err := r.awaitNADs(ctx); err != nil {
		return err
	}
	nads := r.client.follow(kindNAD, &unstructured.Unstructured{}, r.client.objects(NADResource()))
	nads.trim = func(object any) any {
		nad, ok := object.(*unstructured.Unstructured)
		if !ok || !noderesource.IsOurs(nad.GetAnnotations()[noderesource.NADAnnotation]) {
			return nil
		}
		return trim(nad)
	}
	nads.filled = synced
	nads.changed = func(namespace, name string) {
		nad, _ := nads.object(namespace, name).(*unstructured.Unstructured)
		changed(namespace, name, nad)
	}
	return nads.run(ctx)
}

// awaitNADs waits while the API lacks NADs or forbids their list. An installation without
// scheduling works all the same, but a reflector would log an error at each attempt.
func (r NodeResources) awaitNADs(ctx context.Context) error {
	for attempt := 0; ; attempt++ {
		_, err := r.client.dynamic.Resource(NADResource()).List(ctx, metav1.ListOptions{Limit: 1})
		if !isUnavailable(err) {
			return nil
		}
		if attempt == 0 {
			r.client.log.Warn("can't list NetworkAttachmentDefinitions; until that works, the node doesn't update its network resources for the scheduler", "err", err)
		}
		if err := backoff.Sleep(ctx, backoff.Delay(retryInterval, time.Minute, attempt)); err != nil {
			return err
		}
	}
}

// FollowNode reports a Node with its resources.
func (r NodeResources) FollowNode(ctx context.Context, name string, changed func(*corev1.Node)) error {
	from := cache.NewListWatchFromClient(r.client.typed.CoreV1().RESTClient(), "nodes", "", fields.OneTermEqualSelector("metadata.name", name))
	nodes := r.client.follow("Node", &corev1.Node{}, from)
	nodes.trim = func(object any) any { return object }
	nodes.filled = func() {}
	nodes.changed = func(_, name string) {
		if node, exists := nodes.object("", name).(*corev1.Node); exists {
			changed(node)
		}
	}
	return nodes.run(ctx)
}

// ListNodes returns one page of Nodes.
func (r NodeResources) ListNodes(ctx context.Context, options metav1.ListOptions) (*corev1.NodeList, error) {
	return r.client.typed.CoreV1().Nodes().List(ctx, options)
}

// PatchNodeStatus applies a JSON merge patch.
func (r NodeResources) PatchNodeStatus(ctx context.Context, node string, patch []byte) error {
	_, err := r.client.typed.CoreV1().Nodes().Patch(ctx, node, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// ListPodsOn returns the pods that are bound to a node now.
func (r NodeResources) ListPodsOn(ctx context.Context, node string) (*corev1.PodList, error) {
	return r.client.typed.CoreV1().Pods("").List(ctx, metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("spec.nodeName", node).String()})
}

// FollowLeases reports the Leases that match a label selector.
func (r NodeResources) FollowLeases(ctx context.Context, selector string, changed func(name string, lease *coordinationv1.Lease)) error {
	return r.client.leasesIn(r.namespace).Follow(ctx, selector, changed, func() {})
}

// ListLeases returns one page of Leases.
func (r NodeResources) ListLeases(ctx context.Context, options metav1.ListOptions) (*coordinationv1.LeaseList, error) {
	return r.client.leasesIn(r.namespace).List(ctx, options)
}

// PutLease creates, replaces or deletes a Lease. It needs no resource version, because each Lease has one writer.
func (r NodeResources) PutLease(ctx context.Context, name string, lease *coordinationv1.Lease) error {
	leases := r.client.leasesIn(r.namespace)
	if lease == nil {
		if err := leases.Delete(ctx, name, metav1.DeleteOptions{}); !apierrors.IsNotFound(err) {
			return err
		}
		return nil
	}
	patch, _ := json.Marshal([]map[string]any{ // Strings can always be encoded.
		{"op": "add", "path": "/metadata/labels", "value": lease.Labels},
		{"op": "add", "path": "/metadata/annotations", "value": lease.Annotations},
		{"op": "add", "path": "/metadata/ownerReferences", "value": lease.OwnerReferences},
	})
	_, err := leases.Patch(ctx, name, types.JSONPatchType, patch, metav1.PatchOptions{})
	if apierrors.IsNotFound(err) {
		_, err = leases.Create(ctx, lease, metav1.CreateOptions{})
	}
	return err
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

// EachNAD calls see for the NetworkAttachmentDefinitions of a namespace, or of all namespaces for "".
func (u *User) EachNAD(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error {
	return u.EachOfResource(ctx, kube.NADResource(), namespace, see)
}

// EachClusterNetwork calls see for the ClusterUserDefinedNetworks.
func (u *User) EachClusterNetwork(ctx context.Context, see func(*unstructured.Unstructured)) error {
	return u.EachOfResource(ctx, schema.GroupVersionResource{Group: "k8s.ovn.org", Version: "v1", Resource: "clusteruserdefinednetworks"}, "", see)
}

// EachOfResource calls see for the objects of any resource in a namespace, or in all namespaces for "".
func (u *User) EachOfResource(ctx context.Context, resource schema.GroupVersionResource, namespace string, see func(*unstructured.Unstructured)) error {
	return eachPage(ctx, metav1.ListOptions{}, u.dynamic.Resource(resource).Namespace(namespace).List, func(part *unstructured.UnstructuredList) error {
		for i := range part.Items {
			see(&part.Items[i])
		}
		return nil
	})
}

// EachNode calls see for the nodes that match a label selector.
func (u *User) EachNode(ctx context.Context, selector string, see func(*corev1.Node)) error {
	return eachPage(ctx, metav1.ListOptions{LabelSelector: selector}, u.typed.CoreV1().Nodes().List, func(nodes *corev1.NodeList) error {
		for i := range nodes.Items {
			see(&nodes.Items[i])
		}
		return nil
	})
}

// LacksVirtualMachine reports whether KubeVirt's VirtualMachine of some name is known not to exist.
func (u *User) LacksVirtualMachine(ctx context.Context, namespace, name string) bool {
	request := u.typed.CoreV1().RESTClient().Get().AbsPath("/apis/kubevirt.io/v1").Namespace(namespace).Resource("virtualmachines").Name(name)
	return apierrors.IsNotFound(request.SetHeader("Accept", "application/json").Do(ctx).Error())
}

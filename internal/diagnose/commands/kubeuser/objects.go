// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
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

// NADOwner returns the object that controls a NetworkAttachmentDefinition; nil if there is none, or the NAD can't be read.
func (u *User) NADOwner(ctx context.Context, namespace, name string) *metav1.OwnerReference {
	nad, err := u.dynamic.Resource(kube.NADResource()).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil
	}
	return metav1.GetControllerOf(nad)
}

// EachPolicy calls see for the MultiNetworkPolicies of a namespace.
func (u *User) EachPolicy(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error {
	return u.EachWithConditions(ctx, kubestatus.KindPolicy, namespace, func(policy *unstructured.Unstructured, _ []metav1.Condition) { see(policy) })
}

// NamespaceLabels reads the labels of a namespace.
func (u *User) NamespaceLabels(ctx context.Context, name string) (map[string]string, error) {
	namespace, err := u.dynamic.Resource(corev1.SchemeGroupVersion.WithResource("namespaces")).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return namespace.GetLabels(), nil
}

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

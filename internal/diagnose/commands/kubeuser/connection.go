// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kubestatus"
)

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

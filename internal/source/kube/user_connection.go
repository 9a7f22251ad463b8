// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// EachPolicy calls see for the MultiNetworkPolicies of a namespace.
func (u *User) EachPolicy(ctx context.Context, namespace string, see func(*unstructured.Unstructured)) error {
	return u.EachWithConditions(ctx, kindPolicy, namespace, func(policy *unstructured.Unstructured, _ []metav1.Condition) { see(policy) })
}

// NamespaceLabels reads the labels of a namespace.
func (u *User) NamespaceLabels(ctx context.Context, name string) (map[string]string, error) {
	namespace, err := u.dynamic.Resource(corev1.SchemeGroupVersion.WithResource("namespaces")).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return namespace.GetLabels(), nil
}

// PolicyConditionsFor returns a policy's condition from the zone that is named after a node. If it has none, the node's zone may
// have any name, so it returns those of all zones.
func PolicyConditionsFor(policy *unstructured.Unstructured, node string) []metav1.Condition {
	if own := conditionOf(policy, author{zone: node}); own != nil {
		return []metav1.Condition{*own}
	}
	return slices.DeleteFunc(conditionsOf(policy), func(c metav1.Condition) bool { return !strings.HasPrefix(c.Type, readyInZone) })
}

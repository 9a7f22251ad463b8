// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// EachPolicy calls see for the MultiNetworkPolicies of a namespace.
func (u User) EachPolicy(_ context.Context, namespace string, see func(*unstructured.Unstructured)) error {
	u.eachObject(kindPolicy, namespace, see)
	return nil
}

// NamespaceLabels returns the labels of a namespace. A directory need not have an object for it.
func (u User) NamespaceLabels(_ context.Context, name string) (map[string]string, error) {
	namespace := u.Object("Namespace", "", name)
	if namespace == nil {
		return nil, nil
	}
	return namespace.GetLabels(), nil
}

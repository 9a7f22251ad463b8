// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// NetworkGrantKind is the kind of a NetworkGrant.
const NetworkGrantKind = "NetworkGrant"

// GroupVersion is that of the objects of this package.
func GroupVersion() schema.GroupVersion {
	return schema.GroupVersion{Group: "ovn-dhcp-ipam.io", Version: "v1alpha1"}
}

// NetworkGrantResource is the API's resource of NetworkGrants.
func NetworkGrantResource() schema.GroupVersionResource {
	return GroupVersion().WithResource("networkgrants")
}

// AddToScheme adds the objects of this package to a scheme.
func AddToScheme(s *runtime.Scheme) error {
	s.AddKnownTypes(GroupVersion(), &NetworkGrant{}, &NetworkGrantList{})
	metav1.AddToGroupVersion(s, GroupVersion())
	return nil
}

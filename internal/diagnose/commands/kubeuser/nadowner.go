// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/kube"
)

// NADOwner returns the object that controls a NetworkAttachmentDefinition; nil if there is none, or the NAD can't be read.
func (u *User) NADOwner(ctx context.Context, namespace, name string) *metav1.OwnerReference {
	nad, err := u.dynamic.Resource(kube.NADResource()).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil
	}
	return metav1.GetControllerOf(nad)
}

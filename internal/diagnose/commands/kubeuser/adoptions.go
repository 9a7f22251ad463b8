// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kubeuser

import (
	"context"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
)

// UserAdoptions gives a person access to the records of adopted addresses.
type UserAdoptions struct {
	leases coordinationclient.LeaseInterface
}

// Adoptions returns the records in the namespace of an installation.
func (u *User) Adoptions(namespace string) UserAdoptions {
	return UserAdoptions{u.typed.CoordinationV1().Leases(namespace)}
}

// EachAdoption calls see for the Lease of each record.
func (u UserAdoptions) EachAdoption(ctx context.Context, see func(*coordinationv1.Lease)) error {
	return eachPage(ctx, metav1.ListOptions{LabelSelector: adopted.Selector}, u.leases.List, func(part *coordinationv1.LeaseList) error {
		for i := range part.Items {
			see(&part.Items[i])
		}
		return nil
	})
}

// DeleteAdoption deletes a Lease. It fails with Conflict unless the stored one has the same resourceVersion.
func (u UserAdoptions) DeleteAdoption(ctx context.Context, lease *coordinationv1.Lease) error {
	return u.leases.Delete(ctx, lease.Name, *metav1.NewRVDeletionPrecondition(lease.ResourceVersion))
}

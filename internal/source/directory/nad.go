// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// GetNAD implements cniserver.Config.GetNAD.
func (d *Dir) GetNAD(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error) {
	if err := d.scan(); err != nil {
		return nil, err
	}
	return User{d}.NAD(ctx, namespace, name)
}

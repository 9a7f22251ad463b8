// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"context"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GetNAD implements cniserver.Config.GetNAD.
func (d *Dir) GetNAD(ctx context.Context, namespace, name string) (*unstructured.Unstructured, error) {
	if err := d.scan(); err != nil {
		return nil, err
	}
	return User{d}.NAD(ctx, namespace, name)
}

// GetKubeVirtObject is the optional method of cniserver.Pods.
func (d *Dir) GetKubeVirtObject(_ context.Context, kind, namespace, name string) (*unstructured.Unstructured, error) {
	if err := d.scan(); err != nil {
		return nil, err
	}
	if object := d.Object(kind, namespace, name); object != nil {
		return object, nil
	}
	return nil, d.notFound(schema.GroupResource{Group: "kubevirt.io", Resource: strings.ToLower(kind) + "s"}, namespace, name)
}

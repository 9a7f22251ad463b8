// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/deploy/crds"
)

// EnsureGrantCRD is like EnsureCRDs for the CRD of NetworkGrant. If the API server rejects it, as it does with the rights
// of an older version, the controller runs without it.
func (c *Cluster) EnsureGrantCRD(ctx context.Context) error {
	return c.ensureOptionalCRD(ctx, crds.NetworkGrant)
}

func (c *Cluster) ensureOptionalCRD(ctx context.Context, manifest string) error {
	crd := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(manifest), crd); err != nil {
		return fmt.Errorf("read a CRD: %w", err)
	}
	return c.retry(ctx, "install CRD "+crd.GetName(), func() error {
		err := c.ensureCRD(ctx, crd.DeepCopy())
		if apierrors.IsInvalid(err) {
			// Kubernetes 1.30 lacks CEL's functions for IP addresses. The controller makes the same checks.
			c.log.Warn("the API server rejects a CRD; installing it without its CEL rules", "name", crd.GetName(), "err", err)
			removeCELRules(crd.Object)
			err = c.ensureCRD(ctx, crd.DeepCopy())
		}
		if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) {
			c.log.Warn("can't install a CRD; apply it from deploy/crds to use its kind", "name", crd.GetName(), "err", err)
			return nil
		}
		return err
	})
}

func removeCELRules(value any) {
	switch value := value.(type) {
	case map[string]any:
		delete(value, "x-kubernetes-validations")
		for _, field := range value {
			removeCELRules(field)
		}
	case []any:
		for _, element := range value {
			removeCELRules(element)
		}
	}
}

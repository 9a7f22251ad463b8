// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"cmp"
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/deploy/crds"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
)

// EnsureGrantCRD is like EnsureCRDs for the CRD of NetworkGrant, but returns an error if the API server rejects it.
func (c *Cluster) EnsureGrantCRD(ctx context.Context) error {
	crd := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(crds.NetworkGrant), crd); err != nil {
		return fmt.Errorf("read a CRD: %w", err)
	}
	var rejection error
	err := c.retry(ctx, "install CRD "+crd.GetName(), func() error {
		err := c.ensureCRD(ctx, crd)
		if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) {
			rejection = fmt.Errorf("install CRD %s: %w", crd.GetName(), err)
			return nil
		}
		return err
	})
	return cmp.Or(err, rejection)
}

// grantCRDRetry is the time between two tries without the right to install the CRD.
const grantCRDRetry = 30 * time.Second

// TryGrantCRD is EnsureGrantCRD for a controller, which also runs without the CRD, as with the rights of an older version.
// While it lacks the right, it keeps trying in the background until ctx ends.
func (c *Cluster) TryGrantCRD(ctx context.Context) {
	err := c.EnsureGrantCRD(ctx)
	if err == nil || ctx.Err() != nil {
		return
	}
	c.log.Warn("can't install the CRD of NetworkGrant; to use grants, add the rights in deploy/base/rbac.yaml", "err", err)
	go func() {
		for apierrors.IsForbidden(err) && backoff.Sleep(ctx, grantCRDRetry) == nil {
			err = c.EnsureGrantCRD(ctx)
		}
	}()
}

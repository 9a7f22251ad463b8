// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// checkKeyProtection warns if the admission policies don't fit the annotation that the daemons use beside OVN-Kubernetes.
// Like the other prerequisites, it doesn't change the state.
func (c *healthCollector) checkKeyProtection(ctx context.Context, namespace string) {
	p := c.facts.Prerequisites
	if p == nil || !c.facts.IsBesideOVNKubernetes {
		return
	}
	var protection installation.KeyProtection
	cluster, err := installation.NewCluster(c.api.RESTConfig(), namespace, slog.New(slog.DiscardHandler))
	if err == nil {
		protection, err = cluster.KeyProtection(ctx)
	}
	if err != nil {
		p.Unchecked = append(p.Unchecked, fmt.Sprintf("the protection of OVN-Kubernetes' pod annotation: %v", err))
	}
	if warning := protection.Warning(); warning != "" {
		p.Warnings = append(p.Warnings, warning)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// readAdmission compares the cluster's admission policies with those that the daemons' manifests have.
func (c *healthCollector) readAdmission(ctx context.Context, namespace string, owners []kuberules.Owner) {
	a := &c.facts.Admission
	var expected []string
	for _, owner := range owners {
		expected = append(expected, strings.FieldsFunc(owner.Pod.Annotations[installation.BindingsAnnotation], func(r rune) bool { return r == ',' })...)
		a.IsBeingApplied = a.IsBeingApplied || owner.IsRollingOut(time.Now())
	}
	cluster, err := installation.NewCluster(c.api.RESTConfig(), namespace, slog.New(slog.DiscardHandler))
	if err != nil {
		a.Err = err
		return
	}
	found, err := cluster.Admission(ctx)
	if err != nil {
		a.Err = withPermissionFirst(err)
		return
	}
	a.Gaps = found.Gaps(expected)
	if !c.facts.IsBesideOVNKubernetes {
		return
	}
	protection, err := cluster.KeyProtection(ctx)
	a.Err = withPermissionFirst(err)
	a.Denial = protection.Denial()
	if warning := protection.Warning(); warning != "" && c.facts.Prerequisites != nil {
		c.facts.Prerequisites.Warnings = append(c.facts.Prerequisites.Warnings, warning)
	}
}

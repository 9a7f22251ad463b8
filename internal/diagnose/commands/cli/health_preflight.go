// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/preflight"
)

// repeatPreflight makes those checks of preflight that can go wrong after the installation.
func (c *healthCollector) repeatPreflight(ctx context.Context, namespace string) {
	var nodeDaemons []*corev1.Pod
	err := c.api.EachDaemon(ctx, namespace, func(pod *corev1.Pod) {
		if pod.Labels[kubeuser.AppLabel] == kubeuser.NodeApp && pod.DeletionTimestamp == nil {
			nodeDaemons = append(nodeDaemons, pod)
		}
	})
	if err == nil {
		c.facts.Prerequisites, err = preflight.Repeat(ctx, c.api.RESTConfig(), namespace, nodeDaemons)
	}
	c.miss("the cluster's prerequisites", err)
}

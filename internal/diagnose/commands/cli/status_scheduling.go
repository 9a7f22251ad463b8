// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// placementOf returns the value of Surroundings.Placement. Unlike trace, it doesn't count what other pods have taken, which
// would take a list of all pods for each pending one.
func (l *lister) placementOf(pod *corev1.Pod) *evidence.Placement {
	api, ok := l.from.(*kubeuser.User)
	if !ok || !assess.AwaitsPlacement(pod) {
		return nil
	}
	if time.Since(l.nodesReadAt) < healthLasts {
		return l.placement
	}
	p := &evidence.Placement{}
	p.NodesError = api.EachNode(l.ctx, "", func(node *corev1.Node) { p.Nodes = append(p.Nodes, node) })
	if p.NodesError != nil {
		l.miss("nodes, so a pod that no node can take may show no problem: %v", p.NodesError)
	}
	l.placement = p
	l.nodesReadAt = time.Now()
	return p
}

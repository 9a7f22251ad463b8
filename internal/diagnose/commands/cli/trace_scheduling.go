// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// namedResource returns the value of Evidence.NADResource. Another check reports a NAD that can't be read.
func namedResource(ctx context.Context, from cluster, nadKey string) corev1.ResourceName {
	namespace, name, _ := strings.Cut(podnet.NADName(nadKey), "/")
	nad, err := from.NAD(ctx, namespace, name)
	if err != nil {
		return ""
	}
	return nadconfig.NamedResource(nad.GetAnnotations())
}

// readPlacement returns the value of Evidence.Placement. It reads nothing for a pod that has a node. api is nil for a directory.
func readPlacement(ctx context.Context, api *kubeuser.User, pod *corev1.Pod) *evidence.Placement {
	if api == nil || !assess.AwaitsPlacement(pod) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	p := &evidence.Placement{}
	p.NodesError = api.EachNode(ctx, "", func(node *corev1.Node) { p.Nodes = append(p.Nodes, node) })
	if p.NodesError != nil {
		return p
	}
	p.PodsError = api.EachPod(ctx, "", "", func(pods []corev1.Pod) error {
		for i := range pods {
			assess.CountRequests(p, &pods[i], pod)
		}
		return nil
	})
	return p
}

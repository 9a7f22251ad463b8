// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"net"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// guest is what a virtual machine's other pods say about it.
type guest struct {
	workload
	// mac is the machine's MAC address on the network, nil if none is known.
	mac net.HardwareAddr
	// entry is the annotation entry of the pod that the machine migrates from, and
	// source is that pod's name. Both are zero if there is no such pod in this cluster.
	entry  podnet.Entry
	source string
}

// findGuest returns what is known of the virtual machine in
// a pod, or the zero guest if there is none.
func findGuest(ctx context.Context, api Pods, annotation podnet.AnnotationKey, pod *corev1.Pod, nadKey string) (guest, error) {
	g := guest{workload: workload{vm: podnet.VMName(pod)}}
	if g.vm == "" {
		return g, nil
	}
	pods, err := api.ListPods(ctx, pod.Namespace, podnet.VMLabels(pod))
	if err != nil {
		return g, fmt.Errorf("list the other pods of virtual machine %s/%s: %w", pod.Namespace, g.vm, err)
	}
	source, elsewhere := annotation.Elsewhere(pod, pods)
	g.migrates = elsewhere && source == nil
	// The pod that the machine runs in counts first, then the youngest of the others.
	others := slices.DeleteFunc(slices.Clone(pods), func(p *corev1.Pod) bool { return !podnet.SameVM(p, pod) })
	slices.SortFunc(others, func(a, b *corev1.Pod) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	if source != nil {
		others = append([]*corev1.Pod{source}, others...)
	}
	for _, p := range others {
		e, ok, err := annotation.Entry(p, nadKey)
		if !ok || err != nil {
			continue // an error is reported on that pod
		}
		g.mac = e.MAC
		if p == source {
			g.migrates, g.entry, g.source = true, e, p.Name
		}
		return g, nil
	}
	return g, nil
}

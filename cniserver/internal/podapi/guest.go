// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// FindGuest returns what is known of the virtual machine in
// a pod, or the zero guest if there is none.
func (r *Reader) FindGuest(ctx context.Context, pod *corev1.Pod, nadKey string) (state.Guest, error) {
	g := state.Guest{Workload: state.Workload{VM: podnet.VMName(pod)}}
	if g.VM == "" {
		return g, nil
	}
	pods, err := r.api.ListPods(ctx, pod.Namespace, podnet.VMLabels(pod))
	if err != nil {
		return g, fmt.Errorf("list the other pods of virtual machine %s/%s: %w", pod.Namespace, g.VM, err)
	}
	source, elsewhere := r.annotation.Elsewhere(pod, pods)
	g.Migrating = elsewhere && source == nil
	// The pod that the machine runs in counts first, then the youngest of the others.
	others := slices.DeleteFunc(slices.Clone(pods), func(p *corev1.Pod) bool { return !podnet.SameVM(p, pod) })
	slices.SortFunc(others, func(a, b *corev1.Pod) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	if source != nil {
		others = append([]*corev1.Pod{source}, others...)
	}
	for _, p := range others {
		e, ok, err := r.annotation.Entry(p, nadKey)
		if !ok || err != nil {
			continue // an error is reported on that pod
		}
		g.MAC = e.MAC
		if p == source {
			g.Migrating, g.Entry, g.SourcePod = true, e, p.Name
		}
		return g, nil
	}
	return g, nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
)

// packedPodSource is the Source of the Kubernetes API. A zone's controller shares its packed pods, so that each pod of
// the cluster is in memory only once.
type packedPodSource interface {
	PackedPod(namespace, name string) *packed.Pod
}

// packedPodsOf returns a function that returns a source's pod if the source has it in packed form, and otherwise nil.
func packedPodsOf(source Source) func(namespace, name string) *packed.Pod {
	if source, ok := source.(packedPodSource); ok {
		return source.PackedPod
	}
	return func(_, _ string) *packed.Pod { return nil }
}

// storePod reads a pod from the source, and stores it in the state.
func (l *loop) storePod(o object.Ref) derive.PodUpdate {
	if pod := l.packedPod(o.Namespace, o.Name); pod != nil {
		return l.state.SetPackedPod(o, pod)
	}
	return l.state.SetPod(o, l.source.Pod(o.Namespace, o.Name))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package offering

import (
	"encoding/json"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

// patchFor returns the JSON merge patch that gives a Node exactly these resources and reports of ours, or nil if it has them.
// The kubelet would copy the capacity to the allocatable resources, but only seconds later, and only if it runs.
func patchFor(node *corev1.Node, quantities amounts, reports noderesource.Reports) []byte {
	wanted := map[string]string{}
	if len(reports) > 0 {
		wanted[noderesource.Annotation] = reports.Format()
	}
	annotations := changes(node.Annotations, wanted, func(key string) bool { return key == noderesource.Annotation })
	// Only nodesAsLeases needs labels. Otherwise the reports have none, and this removes those of v0.7.0.
	labels := changes(node.Labels, reports.Labels(), noderesource.IsOurLabel)
	capacity := changes(amountsOf(node.Status.Capacity), quantities, noderesource.IsOurs[corev1.ResourceName])
	allocatable := changes(amountsOf(node.Status.Allocatable), quantities, noderesource.IsOurs[corev1.ResourceName])
	if len(annotations)+len(labels)+len(capacity)+len(allocatable) == 0 {
		return nil
	}
	patch, _ := json.Marshal(map[string]any{ // Strings and numbers can always be encoded.
		"metadata": map[string]any{"annotations": annotations, "labels": labels},
		"status":   map[string]any{"capacity": capacity, "allocatable": allocatable},
	})
	return patch
}

// changes returns the merge patch for our keys of a map. It is never nil, which would remove the whole map.
func changes[K, V comparable](present, wanted map[K]V, isOurs func(K) bool) map[K]*V {
	patch := map[K]*V{}
	for key := range present {
		if _, isWanted := wanted[key]; !isWanted && isOurs(key) {
			patch[key] = nil
		}
	}
	for key, value := range wanted {
		if old, exists := present[key]; !exists || old != value {
			patch[key] = &value
		}
	}
	return patch
}

func amountsOf(list corev1.ResourceList) amounts {
	all := amounts{}
	for name, quantity := range list {
		all[name] = quantity.Value()
	}
	return all
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

const (
	// recountDelay is when the pods are counted again after a quantity has changed. That finds those which were admitted just before.
	recountDelay = 10 * time.Second
	// excessInterval is how often they are counted while they request more than the node has room for.
	excessInterval = 5 * time.Minute
	// maxQuantity is below the numbers that overflow in the API server's validation, which would reject the whole patch. A pod
	// that names its node can request any number while the resource is missing.
	maxQuantity = 1_000_000_000_000_000
)

// amounts has a number for each of some resources.
type amounts map[corev1.ResourceName]int64

// requestsOf returns at least what the kubelet counts for some pods.
func requestsOf(pods []corev1.Pod) amounts {
	total := amounts{}
	add := func(requests corev1.ResourceList) {
		for name, quantity := range requests {
			if noderesource.IsOurs(name) && !quantity.IsZero() {
				total[name] += min(max(quantity.Value(), 0), math.MaxInt64-total[name])
			}
		}
	}
	for _, pod := range pods {
		if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
			continue
		}
		add(pod.Spec.Overhead)
		for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			add(container.Resources.Requests)
		}
	}
	return total
}

// hasStrictKubelet reports whether a Node's kubelet rejects a pod whose init container requests a missing resource.
func hasStrictKubelet(node *corev1.Node) bool {
	v, err := version.ParseGeneric(node.Status.NodeInfo.KubeletVersion)
	return err == nil && v.LessThan(version.MajorMinor(1, 31))
}

// indispensableOn returns the resources without which a restarted kubelet would end some of the pods.
func indispensableOn(node *corev1.Node, pods []corev1.Pod) []corev1.ResourceName {
	if !hasStrictKubelet(node) {
		return nil
	}
	onlyInit := slices.Clone(pods)
	for i := range onlyInit {
		onlyInit[i].Spec.Containers = nil
	}
	return slices.Collect(maps.Keys(requestsOf(onlyInit)))
}

// demand is what the node's pods request. It is read only when a quantity depends on it.
type demand struct {
	api       API
	requested amounts
	// indispensable are the resources that stay on the Node even if they are withheld.
	indispensable []corev1.ResourceName
	// full has the capacities of the segments that were full at the last count.
	full    amounts
	counted time.Time
	// isConfirmed says that the Node had its quantities already at the last count.
	isConfirmed bool
}

// quantities returns the capacities, raised to what the Node's pods request.
func (d *demand) quantities(ctx context.Context, node *corev1.Node, capacities, full amounts) (amounts, error) {
	quantities, isRaised := d.raise(capacities)
	age := time.Since(d.counted)
	isDue := !d.isConfirmed && age >= recountDelay || isRaised && age >= excessInterval
	isUnused := len(capacities) == 0 && d.counted.IsZero()
	if offers(node, quantities) && (isUnused || !isDue) && maps.Equal(full, d.full) {
		return quantities, nil
	}
	pods, err := d.api.ListPodsOn(ctx, node.Name)
	if err != nil {
		return nil, fmt.Errorf("read the node's pods: %w", err)
	}
	d.requested = requestsOf(pods.Items)
	d.indispensable = indispensableOn(node, pods.Items)
	d.full = full
	d.counted = time.Now()
	quantities, _ = d.raise(capacities)
	d.isConfirmed = offers(node, quantities)
	return quantities, nil
}

func (d *demand) raise(capacities amounts) (quantities amounts, isRaised bool) {
	quantities = amounts{}
	for _, name := range append(slices.Collect(maps.Keys(capacities)), d.indispensable...) {
		quantity := max(capacities[name], d.requested[name])
		isRaised = isRaised || quantity > capacities[name]
		if quantity <= maxQuantity {
			quantities[name] = quantity
		}
	}
	// If requests have used a resource up, it keeps pods away without being removed. cluster-autoscaler takes an existing Node as
	// the model of new ones, and would add none if that lacked the resource.
	for name, capacity := range d.full {
		if capacity > 0 && d.requested[name] == capacity {
			quantities[name] = capacity
			isRaised = true
		}
	}
	return quantities, isRaised
}

// offers reports whether a Node has the quantities, and no further resource whose removal could end a pod.
func offers(node *corev1.Node, quantities amounts) bool {
	for name := range node.Status.Allocatable {
		if noderesource.IsOurs(name) && quantities[name] == 0 && hasStrictKubelet(node) {
			return false
		}
	}
	for name, want := range quantities {
		if got := node.Status.Allocatable[name]; got.Value() != want {
			return false
		}
	}
	return true
}

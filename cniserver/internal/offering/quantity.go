// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package offering

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

const (
	// recountDelay is when the pods are counted again after a quantity has changed. That finds those which were admitted just before.
	recountDelay = 10 * time.Second
	// excessInterval is how often they are counted while they request more than the node has room for.
	excessInterval = 5 * time.Minute
)

// amounts has a number for each of some resources.
type amounts map[corev1.ResourceName]int64

// requestsOf returns at least what the kubelet counts for some pods.
func requestsOf(pods []corev1.Pod) amounts {
	total := amounts{}
	add := func(requests corev1.ResourceList) {
		for name, quantity := range requests {
			if noderesource.IsOurs(name) {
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

// demand is what the node's pods request. It is read only when a quantity depends on it.
type demand struct {
	api       API
	requested amounts
	counted   time.Time
	// isConfirmed says that the Node had its quantities already at the last count.
	isConfirmed bool
}

// quantities returns the capacities, raised to what the Node's pods request.
func (d *demand) quantities(ctx context.Context, node *corev1.Node, capacities amounts) (amounts, error) {
	quantities, isRaised := d.raise(capacities)
	age := time.Since(d.counted)
	isDue := !d.isConfirmed && age >= recountDelay || isRaised && age >= excessInterval
	if len(capacities) == 0 || offers(node, quantities) && !isDue {
		return quantities, nil
	}
	pods, err := d.api.ListPodsOn(ctx, node.Name)
	if err != nil {
		return nil, fmt.Errorf("read the node's pods: %w", err)
	}
	d.requested = requestsOf(pods.Items)
	d.counted = time.Now()
	quantities, _ = d.raise(capacities)
	d.isConfirmed = offers(node, quantities)
	return quantities, nil
}

func (d *demand) raise(capacities amounts) (quantities amounts, isRaised bool) {
	quantities = amounts{}
	for name, capacity := range capacities {
		quantities[name] = max(capacity, d.requested[name])
		isRaised = isRaised || quantities[name] > capacity
	}
	return quantities, isRaised
}

func offers(node *corev1.Node, quantities amounts) bool {
	for name, want := range quantities {
		if got := node.Status.Allocatable[name]; got.Value() != want {
			return false
		}
	}
	return true
}

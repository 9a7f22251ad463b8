// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"math"

	corev1 "k8s.io/api/core/v1"
)

// bounds is what all LimitRanges together say about one resource of a container. 0 stands for nothing.
type bounds struct {
	least, most, defaultLimit int64
	// ratio is the most that a limit may be, as a multiple of the request.
	ratio float64
}

// boundsOf returns the bounds of the containers that take their resources from a value, in a pod with so many sidecars.
func (c Constraints) boundsOf(name corev1.ResourceName, value string, sidecars int) bounds {
	container := c.boundsOfType(corev1.LimitTypeContainer, name)
	pod := c.boundsOfType(corev1.LimitTypePod, name)
	// The node daemon shares its pod's maximum with the sidecars, and reaches the pod's minimum alone.
	sidecarShare := max(pod.most/4, min(container.least, pod.most))
	switch value {
	case sidecarResources:
		pod.most = sidecarShare
		pod.least = 0
	case nodeResources:
		pod.most = max(pod.most-int64(sidecars)*sidecarShare, 0)
	}
	return container.and(pod)
}

func (c Constraints) boundsOfType(kind corev1.LimitType, name corev1.ResourceName) (b bounds) {
	for _, limitRange := range c.LimitRanges {
		for _, item := range limitRange.Spec.Limits {
			if item.Type != kind {
				continue
			}
			ratio := item.MaxLimitRequestRatio[name]
			b = b.and(bounds{
				least: amountOf(name, item.Min[name]), most: amountOf(name, item.Max[name]),
				defaultLimit: amountOf(name, item.Default[name]), ratio: ratio.AsApproximateFloat64(),
			})
		}
	}
	return b
}

func (b bounds) and(other bounds) bounds {
	return bounds{max(b.least, other.least), lesser(b.most, other.most), lesser(b.defaultLimit, other.defaultLimit), lesser(b.ratio, other.ratio)}
}

// lesser is like min, but takes 0 for no value.
func lesser[T int64 | float64](a, b T) T {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// needsLimit reports whether a container without a limit would be rejected, or get a low one.
func (b bounds) needsLimit(choice limitChoice) bool {
	return b.most > 0 || b.ratio > 0 || b.defaultLimit > 0 && b.defaultLimit < max(choice.ample, b.least)
}

// fit returns the request and the limit within the bounds that are closest to the wanted ones. 0 stands for no limit.
func (b bounds) fit(name corev1.ResourceName, wantedRequest, wantedLimit int64) (request, limit int64) {
	request = max(wantedRequest, b.least)
	if wantedLimit == 0 {
		return request, 0
	}
	limit = lesser(max(wantedLimit, request), b.most)
	if b.ratio > 0 {
		unit := 1.0
		if name == corev1.ResourceMemory {
			unit = mebibyte
		}
		request = max(request, int64(unit*math.Ceil(float64(limit)/b.ratio/unit)))
	}
	return min(request, limit), limit
}

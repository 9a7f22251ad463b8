// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// This file chooses requests and limits that a namespace's LimitRanges and ResourceQuotas accept. It is pure.

// The chart's values for resources.
const (
	nodeResources       = "node.resources"
	sidecarResources    = "node.sidecarResources"
	controllerResources = "controller.resources"
)

// valueOfContainer names the value that each container takes its resources from.
var valueOfContainer = map[string]string{
	"install": nodeResources, "node": nodeResources, "appctl-proxy": sidecarResources, "restore-plugin": sidecarResources,
	"controller": controllerResources, "crd": controllerResources,
}

// limitedResources are those that every container must have a limit for, if a quota counts it.
var limitedResources = []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory}

const mebibyte = 1 << 20

// limitChoice has the limit that is proposed if there is room, and the least one, in thousandths of a CPU or in bytes.
type limitChoice struct{ ample, least int64 }

// limitChoices are for clusters that demand limits. The ample ones are several times the peaks in docs/reference/performance.md.
var limitChoices = map[corev1.ResourceName]map[string]limitChoice{
	corev1.ResourceCPU: {nodeResources: {1000, 100}, sidecarResources: {100, 50}, controllerResources: {1000, 100}},
	corev1.ResourceMemory: {
		nodeResources: {512 * mebibyte, 128 * mebibyte}, sidecarResources: {128 * mebibyte, 64 * mebibyte}, controllerResources: {1024 * mebibyte, 128 * mebibyte},
	},
}

// Constraints are the objects that restrict the resources of a namespace's pods.
type Constraints struct {
	Quotas      []corev1.ResourceQuota
	LimitRanges []corev1.LimitRange
}

// resourceValues has the resources by the name of the chart's value. It lacks those that can keep their default.
type resourceValues map[string]corev1.ResourceRequirements

// apply gives a pod's containers their resources. As in the chart, a resource that a value doesn't name keeps its default request.
func (v resourceValues) apply(pod *corev1.PodSpec) {
	for _, container := range containersOf(pod) {
		chosen := v[valueOfContainer[container.Name]]
		requests := corev1.ResourceList{}
		maps.Copy(requests, container.Resources.Requests)
		maps.Copy(requests, chosen.Requests)
		container.Resources = corev1.ResourceRequirements{Requests: requests, Limits: chosen.Limits}
	}
}

// sizing chooses the resources of some workloads.
type sizing struct {
	Constraints
	workloads []workload
	nodes     int
}

// choose returns the values. Containers get limits if a constraint calls for them, or with alwaysLimit. Limits are halved
// until all pods fit the quotas, or they are as small as is safe.
func (s sizing) choose(alwaysLimit bool) resourceValues {
	const mostHalvings = 4
	values := resourceValues{}
	for _, name := range limitedResources {
		isAboutName := func(short shortage) bool { return short.isAbout(name) }
		for halvings := range mostHalvings + 1 {
			s.chooseResource(values, name, halvings, alwaysLimit)
			if !slices.ContainsFunc(s.shortages(values), isAboutName) {
				break
			}
		}
	}
	return values
}

// chooseResource sets the request and the limit of one resource in those values whose default won't do.
func (s sizing) chooseResource(values resourceValues, name corev1.ResourceName, halvings int, alwaysLimit bool) {
	for _, w := range s.workloads {
		pod := w.pod()
		isNoSidecar := func(c *corev1.Container) bool { return valueOfContainer[c.Name] != sidecarResources }
		sidecars := len(slices.DeleteFunc(containersOf(&pod.Spec), isNoSidecar))
		for _, container := range containersOf(&pod.Spec) {
			value := valueOfContainer[container.Name]
			choice := limitChoices[name][value]
			b := s.boundsOf(name, value, sidecars)
			usual := amountOf(name, container.Resources.Requests[name])
			needsLimit := alwaysLimit || b.needsLimit(choice) || s.countsLimit(pod, name)
			var limit int64
			if needsLimit {
				limit = max(choice.ample>>halvings, choice.least)
			}
			request, limit := b.fit(name, usual, limit)
			if request != usual || limit > 0 {
				values.set(value, name, request, limit)
			}
		}
	}
}

// set takes 0 for no limit.
func (v resourceValues) set(value string, name corev1.ResourceName, request, limit int64) {
	chosen, exists := v[value]
	if !exists {
		chosen = corev1.ResourceRequirements{Requests: corev1.ResourceList{}, Limits: corev1.ResourceList{}}
		v[value] = chosen
	}
	chosen.Requests[name] = quantityOf(name, request)
	if limit > 0 {
		chosen.Limits[name] = quantityOf(name, limit)
	}
}

// tightLimits describes the limits that a LimitRange has forced below what is safe.
func (v resourceValues) tightLimits() (tight []string) {
	for _, value := range slices.Sorted(maps.Keys(v)) {
		for _, name := range slices.Sorted(maps.Keys(v[value].Limits)) {
			limit := v[value].Limits[name]
			if least := quantityOf(name, limitChoices[name][value].least); limit.Cmp(least) < 0 {
				tight = append(tight, fmt.Sprintf("%s.limits.%s is %s instead of %s", value, name, &limit, &least))
			}
		}
	}
	return tight
}

func amountOf(name corev1.ResourceName, q resource.Quantity) int64 {
	if name == corev1.ResourceCPU {
		return q.MilliValue()
	}
	return q.Value()
}

func quantityOf(name corev1.ResourceName, amount int64) resource.Quantity {
	if name == corev1.ResourceCPU {
		return *resource.NewMilliQuantity(amount, resource.DecimalSI)
	}
	return *resource.NewQuantity(amount, resource.BinarySI)
}

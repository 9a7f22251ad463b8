// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	podresources "k8s.io/component-helpers/resource"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
)

// countsLimit reports whether a quota counts a pod's limit, which every container must then have.
func (c Constraints) countsLimit(pod *corev1.Pod, name corev1.ResourceName) bool {
	return slices.ContainsFunc(c.Quotas, func(quota corev1.ResourceQuota) bool {
		_, counts := quota.Spec.Hard["limits."+name]
		return counts && covers(quota, pod)
	})
}

// missingLimit returns a resource for which a quota demands a limit that neither a pod nor a LimitRange has, or "".
func (c Constraints) missingLimit(pod *corev1.Pod) corev1.ResourceName {
	for _, name := range limitedResources {
		lacksLimit := func(container *corev1.Container) bool { return amountOf(name, container.Resources.Limits[name]) == 0 }
		hasDefault := c.boundsOfType(corev1.LimitTypeContainer, name).defaultLimit > 0
		if c.countsLimit(pod, name) && !hasDefault && slices.ContainsFunc(containersOf(&pod.Spec), lacksLimit) {
			return name
		}
	}
	return ""
}

// shortage is a resource of which a quota has too little left.
type shortage struct {
	quota        string
	resource     corev1.ResourceName
	hard, needed resource.Quantity // needed includes what others use
}

func (s shortage) isAbout(name corev1.ResourceName) bool {
	return s.resource == name || s.resource == "requests."+name || s.resource == "limits."+name
}

// shortages returns what the quotas lack for all pods together. A dry run only shows whether one more pod fits.
func (s sizing) shortages(values resourceValues) (all []shortage) {
	for _, quota := range s.Quotas {
		for _, name := range slices.Sorted(maps.Keys(quota.Spec.Hard)) {
			var needed resource.Quantity
			for _, w := range s.workloads {
				pod := w.pod()
				values.apply(&pod.Spec)
				if each := usageOf(pod)[name]; covers(quota, pod) {
					each.Mul(int64(w.pods(s.nodes)))
					needed.Add(each)
				}
			}
			if needed.IsZero() {
				continue
			}
			needed.Add(quota.Status.Used[name])
			if hard := quota.Spec.Hard[name]; needed.Cmp(hard) > 0 {
				all = append(all, shortage{quota.Name, name, hard, needed})
			}
		}
	}
	return all
}

// leaveOut takes the pods of an existing installation out of what the quotas have used, since the new pods replace them.
func (c Constraints) leaveOut(pods []corev1.Pod, ours []workload) {
	for _, pod := range pods {
		isOurs := slices.ContainsFunc(ours, func(w workload) bool {
			return w.Spec.Template.Labels[kuberules.AppLabel] == pod.Labels[kuberules.AppLabel]
		})
		hasEnded := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
		for _, quota := range c.Quotas {
			if isOurs && !hasEnded && covers(quota, &pod) {
				subtract(quota.Status.Used, usageOf(&pod))
			}
		}
	}
}

func subtract(used, amounts corev1.ResourceList) {
	for name, amount := range used {
		if amount.Cmp(amounts[name]) >= 0 {
			amount.Sub(amounts[name])
			used[name] = amount
		}
	}
}

// usageOf returns what a pod uses, by the names that quotas have for it.
func usageOf(pod *corev1.Pod) corev1.ResourceList {
	usage := corev1.ResourceList{corev1.ResourcePods: resource.MustParse("1"), "count/pods": resource.MustParse("1")}
	for name, amount := range podresources.PodRequests(pod, podresources.PodResourcesOptions{}) {
		usage[name] = amount
		usage["requests."+name] = amount
	}
	for name, amount := range podresources.PodLimits(pod, podresources.PodResourcesOptions{}) {
		usage["limits."+name] = amount
	}
	return usage
}

// covers reports whether one of our pods is within all scopes of a quota. Our pods have requests, and no deadline.
func covers(quota corev1.ResourceQuota, pod *corev1.Pod) bool {
	var scopes []corev1.ScopedResourceSelectorRequirement
	for _, scope := range quota.Spec.Scopes {
		scopes = append(scopes, corev1.ScopedResourceSelectorRequirement{ScopeName: scope, Operator: corev1.ScopeSelectorOpExists})
	}
	if selector := quota.Spec.ScopeSelector; selector != nil {
		scopes = append(scopes, selector.MatchExpressions...)
	}
	return !slices.ContainsFunc(scopes, func(scope corev1.ScopedResourceSelectorRequirement) bool { return !isInScope(pod, scope) })
}

func isInScope(pod *corev1.Pod, scope corev1.ScopedResourceSelectorRequirement) bool {
	if scope.ScopeName != corev1.ResourceQuotaScopePriorityClass {
		return scope.ScopeName == corev1.ResourceQuotaScopeNotBestEffort || scope.ScopeName == corev1.ResourceQuotaScopeNotTerminating
	}
	class := pod.Spec.PriorityClassName
	switch scope.Operator {
	case corev1.ScopeSelectorOpIn:
		return slices.Contains(scope.Values, class)
	case corev1.ScopeSelectorOpNotIn:
		return !slices.Contains(scope.Values, class)
	case corev1.ScopeSelectorOpExists:
		return class != ""
	}
	return class == ""
}

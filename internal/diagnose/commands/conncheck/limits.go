// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conncheck

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// limitInReach says why the controller may have left out some rules of a valid policy, or returns "" if the policy is within all
// limits. It counts every NAD as a network, and pods on any network, so it errs on the side of doubt.
func (r *reader) limitInReach(p parsedPolicy) string {
	if p.invalid != nil {
		return ""
	}
	if limit := policyquery.MaxNetworks(p.Elements()); len(p.NADs) > limit {
		return fmt.Sprintf("it has no condition, and is so large that it may apply to only %d networks", limit)
	}
	compiled := p.Compile(policy.Network{IPv6: true})
	numbers := map[string][]int{} // by template
	var unread error
	for _, named := range compiled.NamedPorts {
		pods, err := r.pods(p.Namespace)
		numbers[named.Group.Name] = numbersOf(named.Port, pods)
		unread = cmp.Or(unread, err)
	}
	for _, set := range compiled.Sets {
		if set.IsTemplate() {
			visible := r.visiblePods()
			numbers[set.Row.Name] = numbersOf(set.Port, visible.pods)
			unread = cmp.Or(unread, visible.err)
		}
	}
	if unread != nil {
		return fmt.Sprintf("it has no condition, and its named ports can't be counted: %v", unread)
	}
	if _, err := compiled.Resolve(func(template string) []int { return numbers[template] }); err != nil {
		return "it has no condition, and the pods may have too many numbers for its named ports"
	}
	return ""
}

// numbersOf returns the numbers that a named port has in some pods.
func numbersOf(port namedport.Key, pods []*corev1.Pod) []int {
	numbers := sets.New[int]()
	for _, pod := range pods {
		if number, ok := namedport.Of(pod).Index().Number(port); ok {
			numbers.Insert(number)
		}
	}
	return sets.List(numbers)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"fmt"
	"slices"
	"sync"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policyquery"
)

// limitNetworks sets how many networks a valid policy or QoS may have.
func (obj *policyObject) limitNetworks() {
	obj.maxNetworks = policyquery.MaxNetworks(obj.elements())
	obj.overLimit = sync.OnceValue(func() *policyObject {
		return standInPolicy(obj.source, obj.policy, obj.overLimitError())
	})
}

func (obj *policyObject) overLimitError() error {
	return fmt.Errorf("with %d rules, peers, address blocks, ports and labels, it may apply to only %d networks; divide the networks among several objects",
		obj.elements(), obj.maxNetworks)
}

// networksSelectedBy returns the networks of the NADs that a QoS selects. Those of its own namespace come first, and then
// the older ones, so that another tenant's new NADs push none of them over the limit.
func (ps *Policies) networksSelectedBy(obj *policyObject) (networks []string) {
	var own, others []*input.NAD
	for name, status := range ps.networks.NADs.All() {
		n := ps.objects.NADs.Get(name)
		switch {
		case status.Conf == nil || n == nil || !obj.qos.Selects(n.Source, ps.objects.NamespaceLabels(n.Source.GetNamespace())):
		case n.Source.GetNamespace() == obj.source.GetNamespace():
			own = append(own, n)
		default:
			others = append(others, n)
		}
	}
	slices.SortFunc(own, (*input.NAD).CompareAge)
	slices.SortFunc(others, (*input.NAD).CompareAge)
	seen := map[string]bool{}
	for _, n := range slices.Concat(own, others) {
		if network := ps.networks.NADs.Get(n.Name).Network; !seen[network] {
			seen[network] = true
			networks = append(networks, network)
		}
	}
	return networks
}

// onNetworks returns a policy as it applies to this many networks: itself, or an invalid one if that is too many.
// It returns nil for nil.
func (obj *policyObject) onNetworks(count int) *policyObject {
	if obj == nil || obj.err != nil || count <= obj.maxNetworks {
		return obj
	}
	return obj.overLimit()
}

func (obj *policyObject) elements() int {
	if obj.policy != nil {
		return obj.policy.Elements()
	}
	return obj.qos.Elements()
}

// updateResolvedTemplates notes which templates of address sets a policy uses within its limit for named ports. The others
// get no rows, but their pods' numbers are still counted, so that the policy recovers when there are fewer.
func (ps *Policies) updateResolvedTemplates(k rowgroup.Key) {
	var now []string
	if c := ps.compiled.Peek(k); !c.idle {
		now = c.compiled.ResolvedTemplates(ps.numbersOf)
	}
	for _, name := range now { // add before removing, so that an unchanged element doesn't appear to change
		ps.resolving.Add(name, k, +1)
	}
	for _, name := range ps.resolvedBy[k] {
		ps.resolving.Add(name, k, -1)
	}
	ps.resolvedBy[k] = now
	if len(now) == 0 {
		delete(ps.resolvedBy, k)
	}
}

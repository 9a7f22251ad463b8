// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
)

// pendingPortsListName returns the name of a member list that no database row uses. It lists the ports that a policy
// selects, but that are still waiting for their first address.
//
// Such a port is isolated at once, but joins the policy's port group only when it has an address. Until then it can't
// use what the policy allows, and each change to a member makes ovn-controller rebuild the flows for all of the policy's
// peers.
func pendingPortsListName(group string) string { return "awaited by " + group }

// peerMatcher returns a function that reports whether any address set on a network selects a pod of another zone that is
// in a namespace and has these labels. The running derivation depends on all sets that might.
func (ps *policyObjects) peerMatcher(network, namespace string) func(labels map[string]string) bool {
	namespaceLabels := ps.objects.namespaceLabels(namespace)
	places := []namespaceOnNetwork{{network, namespace}, {network, ""}}
	for _, at := range places {
		ps.selectorReaders.DependOn(at)
	}
	return func(labels map[string]string) bool {
		for _, at := range places {
			for _, s := range selectorCandidatesForPod(ps, ps.setsByPods, at, labels) {
				if !s.local && s.Selector.Matches(namespace, namespaceLabels, labels) {
					return true
				}
			}
		}
		return false
	}
}

// membershipsFor returns what a port is a member of: the port groups of the policies that select its pod, and the
// address sets that select it.
func (ps *policyObjects) membershipsFor(k rowgroup.Key, port policyView, labels map[string]string) (out []membership) {
	namespaceLabels := ps.objects.namespaceLabels(k.Namespace())
	if port.port != "" {
		isolated := map[policy.Direction]bool{}
		for o, p := range selectorCandidatesForPod(ps, ps.policiesByPods, namespaceOnNetwork{port.network, k.Namespace()}, labels) {
			if !p.policy().Pods.Matches(k.Namespace(), namespaceLabels, labels) {
				continue
			}
			group := p.compiled.Rows.PortGroups[0].Name
			if port.attaching {
				group = pendingPortsListName(group)
			}
			out = append(out, membership{rowgroup.Policy(o, port.network), group, port.port})
			for _, d := range policy.Directions() {
				isolated[d] = isolated[d] || p.policy().Isolates(d)
			}
		}
		for d, yes := range isolated {
			if yes {
				deny := ps.networks.policyNetwork(port.network).DenyGroup(k.Namespace(), d)
				out = append(out, membership{rowgroup.Deny(port.network, k.Namespace(), d), deny.Name, port.port})
			}
		}
	}
	addrs := slices.Concat(port.addrs, port.virtual)
	if len(addrs) == 0 && !port.unknownAddresses {
		return out
	}
	for _, namespace := range []string{k.Namespace(), ""} {
		for name, s := range selectorCandidatesForPod(ps, ps.setsByPods, namespaceOnNetwork{port.network, namespace}, labels) {
			if s.local && port.port == "" || !s.Selector.Matches(k.Namespace(), namespaceLabels, labels) {
				continue
			}
			if port.unknownAddresses {
				out = append(out, membership{rowgroup.AddressSet(port.network, name), unknownAddressesListName(name), k.PodName()})
			}
			for _, a := range addrs {
				if s.Holds(a) {
					out = append(out, membership{rowgroup.AddressSet(port.network, name), name, a})
				}
			}
		}
	}
	return out
}

// anySelects reports whether a policy or an address set of a network selects a pod. If none does, membershipsFor returns
// nothing for the pod's ports on that network.
func (ps *policyObjects) anySelects(network, namespace string, labels map[string]string) bool {
	namespaceLabels := ps.objects.namespaceLabels(namespace)
	for _, p := range selectorCandidatesForPod(ps, ps.policiesByPods, namespaceOnNetwork{network, namespace}, labels) {
		if p.policy().Pods.Matches(namespace, namespaceLabels, labels) {
			return true
		}
	}
	for _, scope := range []string{namespace, ""} {
		for _, s := range selectorCandidatesForPod(ps, ps.setsByPods, namespaceOnNetwork{network, scope}, labels) {
			if s.Selector.Matches(namespace, namespaceLabels, labels) {
				return true
			}
		}
	}
	return false
}

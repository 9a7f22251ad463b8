// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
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
func (ps *policyObjects) membershipsFor(k rowgroup.Key, port policyView, p *pod) (out []membership) {
	namespaceLabels := ps.objects.namespaceLabels(p.namespace)
	if port.port != "" {
		out = ps.portGroupMemberships(port, p, namespaceLabels)
	}
	addrs := port.addrs
	if len(addrs) == 0 && !port.unknownAddresses {
		return out
	}
	namedPorts := p.namedPorts.Index()
	for _, namespace := range []string{p.namespace, ""} {
		for name, s := range selectorCandidatesForPod(ps, ps.setsByPods, namespaceOnNetwork{port.network, namespace}, p.labels) {
			if s.local && port.port == "" || !s.local && port.standby || !s.selects(p, namedPorts, namespaceLabels) {
				continue
			}
			key := rowgroup.AddressSet(port.network, name)
			if port.unknownAddresses {
				out = append(out, membership{key, unknownAddressesListName(name), k.PodName()})
			}
			for _, a := range addrs {
				switch {
				case !s.Holds(a):
				case s.IsTemplate():
					out = append(out, namedPortMemberships(membership{key, name, a}, namedPorts, s.Port)...)
				default:
					out = append(out, membership{key, name, a})
				}
			}
		}
	}
	return out
}

// portGroupMemberships returns the port groups of the policies and default denies that apply to a port of this zone.
func (ps *policyObjects) portGroupMemberships(port policyView, p *pod, namespaceLabels map[string]string) (out []membership) {
	isolated := map[policy.Direction]bool{}
	namedPorts := p.namedPorts.Index()
	for o, c := range selectorCandidatesForPod(ps, ps.policiesByPods, namespaceOnNetwork{port.network, p.namespace}, p.labels) {
		if !c.policy().Pods.Matches(p.namespace, namespaceLabels, p.labels) {
			continue
		}
		for _, d := range policy.Directions() {
			isolated[d] = isolated[d] || c.policy().Isolates(d)
		}
		key, group := rowgroup.Policy(o, port.network), c.compiled.Rows.PortGroups[0].Name
		if port.attaching {
			out = append(out, membership{key, pendingPortsListName(group), port.port})
			continue
		}
		out = append(out, membership{key, group, port.port})
		if p.launcher.Target {
			out = append(out, membership{key, c.policy().MigratedGroup(c.network).Name, port.port})
		}
		for _, named := range c.compiled.NamedPorts {
			out = append(out, namedPortMemberships(membership{key, named.Group.Name, port.port}, namedPorts, named.Port)...)
		}
	}
	for d, yes := range isolated {
		if !yes {
			continue
		}
		key, n := rowgroup.Deny(port.network, p.namespace, d), ps.networks.policyNetwork(port.network)
		out = append(out, membership{key, n.DenyGroup(p.namespace, d).Name, port.port})
		if p.launcher.Target {
			migrated := n.MigratedDenyGroup(p.namespace, d, !isolated[d.Opposite()])
			out = append(out, membership{key, migrated.Name, port.port})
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policyrows

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

// pendingPortsListName returns the name of a member list that no database row uses. It lists the ports that a policy
// selects, but that are still waiting for their first address.
//
// Such a port is isolated at once, but joins the policy's port group only when it has an address. Until then it can't
// use what the policy allows, and each change to a member makes ovn-controller rebuild the flows for all of the policy's
// peers.
func pendingPortsListName(group string) string { return "awaited by " + group }

// auditedPortsListName returns the name of a member list that no database row uses. It lists the ports in audit mode that
// the address set of a QoS's sources selects.
func auditedPortsListName(set string) string { return "audited in " + set }

// PeerMatcher returns a function that reports whether any address set on a network selects a pod of another zone that is
// in a namespace and has these labels. The running derivation depends on all sets that might.
func (ps *Policies) PeerMatcher(network, namespace string) func(labels map[string]string) bool {
	namespaceLabels := ps.objects.NamespaceLabels(namespace)
	places := []input.NamespaceOnNetwork{{Network: network, Namespace: namespace}, {Network: network, Namespace: ""}}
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

// MembershipsFor returns what a port is a member of: the port groups of the policies that select its pod, and the
// address sets that select it.
func (ps *Policies) MembershipsFor(k rowgroup.Key, port Port, p *input.Pod) (out []nbrows.Membership) {
	namespaceLabels := ps.objects.NamespaceLabels(p.Namespace)
	if port.Name != "" {
		out = ps.portGroupMemberships(port, p, namespaceLabels)
	}
	addrs := port.Addrs
	if len(addrs) == 0 && !port.UnknownAddresses && !port.Audited {
		return out
	}
	namedPorts := p.NamedPorts.Index()
	for _, namespace := range []string{p.Namespace, ""} {
		for name, s := range selectorCandidatesForPod(ps, ps.setsByPods, input.NamespaceOnNetwork{Network: port.Network, Namespace: namespace}, p.Labels) {
			if s.local && port.Name == "" || !s.local && port.Standby || !s.selects(p, namedPorts, namespaceLabels) {
				continue
			}
			key := rowgroup.AddressSet(port.Network, name)
			if port.UnknownAddresses {
				out = append(out, nbrows.Membership{Group: key, Row: unknownAddressesListName(name), Element: k.PodName()})
			}
			if port.Audited && s.local {
				out = append(out, nbrows.Membership{Group: key, Row: auditedPortsListName(name), Element: port.Name})
			}
			for _, a := range addrs {
				switch {
				case !s.Holds(a):
				case s.IsTemplate():
					out = append(out, namedPortMemberships(nbrows.Membership{Group: key, Row: name, Element: a}, namedPorts, s.Port)...)
				default:
					out = append(out, nbrows.Membership{Group: key, Row: name, Element: a})
				}
			}
		}
	}
	return out
}

// portGroupMemberships returns the port groups of the policies and default denies that apply to a port of this zone.
func (ps *Policies) portGroupMemberships(port Port, p *input.Pod, namespaceLabels map[string]string) (out []nbrows.Membership) {
	isolated := map[policy.Direction]bool{}
	namedPorts := p.NamedPorts.Index()
	for o, c := range selectorCandidatesForPod(ps, ps.policiesByPods, input.NamespaceOnNetwork{Network: port.Network, Namespace: p.Namespace}, p.Labels) {
		if !c.policy().Pods.Matches(p.Namespace, namespaceLabels, p.Labels) {
			continue
		}
		for _, d := range policy.Directions() {
			isolated[d] = isolated[d] || c.policy().Isolates(d)
		}
		key, group := rowgroup.Policy(o, port.Network), c.compiled.Rows.PortGroups[0].Name
		if port.Attaching {
			out = append(out, nbrows.Membership{Group: key, Row: pendingPortsListName(group), Element: port.Name})
			continue
		}
		out = append(out, nbrows.Membership{Group: key, Row: group, Element: port.Name})
		if port.Migration != "" {
			out = append(out, nbrows.Membership{Group: key, Row: c.policy().MigratedGroup(c.network, port.Migration).Name, Element: port.Name})
		}
		for _, named := range c.compiled.NamedPorts {
			out = append(out, namedPortMemberships(nbrows.Membership{Group: key, Row: named.Group.Name, Element: port.Name}, namedPorts, named.Port)...)
		}
	}
	for d, yes := range isolated {
		if !yes {
			continue
		}
		key, n := rowgroup.Deny(port.Network, p.Namespace, d), ps.networks.PolicyNetwork(port.Network)
		out = append(out, nbrows.Membership{Group: key, Row: n.DenyGroup(p.Namespace, d).Name, Element: port.Name})
		if d == policy.Egress {
			out = append(out, dhcpServerMemberships(key, n, port)...)
		}
		if port.Migration != "" {
			migrated := n.MigratedDenyGroup(p.Namespace, d, port.Migration, !isolated[d.Opposite()])
			out = append(out, nbrows.Membership{Group: key, Row: migrated.Name, Element: port.Name})
		}
	}
	return out
}

// dhcpServerMemberships returns what lets a port reach its DHCP servers despite the default deny for egress with this key.
func dhcpServerMemberships(deny rowgroup.Key, n policy.Network, port Port) (out []nbrows.Membership) {
	if port.UnknownDHCPServer {
		out = append(out, nbrows.Membership{Group: deny, Row: n.UnknownServerGroup(deny.Namespace()).Name, Element: port.Name})
	}
	for _, server := range port.DHCPServers {
		out = append(out, nbrows.Membership{Group: deny, Row: n.KnownDHCPServers(deny.Namespace()).Name, Element: server.String()})
	}
	return out
}

// Isolates reports whether a policy isolates a pod's ports on a network, in any direction.
func (ps *Policies) Isolates(network string, p *input.Pod) bool {
	groups := ps.portGroupMemberships(Port{Network: network}, p, ps.objects.NamespaceLabels(p.Namespace))
	return slices.ContainsFunc(groups, func(m nbrows.Membership) bool { return m.Group.Kind == rowgroup.KindDeny })
}

// AnySelects reports whether a policy or an address set of a network selects a pod. If none does, MembershipsFor returns
// nothing for the pod's ports on that network.
func (ps *Policies) AnySelects(network, namespace string, labels map[string]string) bool {
	namespaceLabels := ps.objects.NamespaceLabels(namespace)
	for _, p := range selectorCandidatesForPod(ps, ps.policiesByPods, input.NamespaceOnNetwork{Network: network, Namespace: namespace}, labels) {
		if p.policy().Pods.Matches(namespace, namespaceLabels, labels) {
			return true
		}
	}
	for _, scope := range []string{namespace, ""} {
		for _, s := range selectorCandidatesForPod(ps, ps.setsByPods, input.NamespaceOnNetwork{Network: network, Namespace: scope}, labels) {
			if s.Selector.Matches(namespace, namespaceLabels, labels) {
				return true
			}
		}
	}
	return false
}

// Port describes a port as the policies and QoS on its network see it.
type Port struct {
	Network string // "" if no policy or QoS can select the port
	Name    string // the row's name; "" for a port in another zone
	// Addrs are the port's own addresses, its virtual IPs and the addresses of its stations.
	Addrs []string
	// UnknownAddresses means that the pod may use addresses that are not known.
	UnknownAddresses bool
	// DHCPServers are the servers of the port's leases. UnknownDHCPServer means that the port may have a lease from any other.
	DHCPServers       []netip.Addr
	UnknownDHCPServer bool
	// Audited means that the port is in this zone, and in audit mode.
	Audited bool
	// Attaching means that the port belongs to a pod without a VM, and has yet to get its first address.
	Attaching bool
	// Standby means that Addrs still belong to the source of a migration. They then count only for the sets that hold this
	// zone's own ports, so that a QoS applies from the guest's first packet here.
	Standby bool
	// Migration is "" unless the port is in this zone, and its pod is or was the target of a migration.
	Migration policy.MigrationPhase
}

// numbersListName returns the name of a member list that no database row uses. It lists the numbers that a named port has
// in the pods of a template (see package policy). It changes only with the first and the last pod that has a number.
func numbersListName(template string) string { return "numbers of " + template }

// namedPortMemberships turns the membership in a template into that in the row for the number which a named port has in
// a pod, and notes that the number is in use. It returns nothing if the pod lacks the port.
func namedPortMemberships(template nbrows.Membership, ports *namedport.Index, port namedport.Key) []nbrows.Membership {
	number, ok := ports.Number(port)
	if !ok {
		return nil
	}
	return []nbrows.Membership{
		{Group: template.Group, Row: policy.NumberedRow(template.Row, number), Element: template.Element},
		{Group: template.Group, Row: numbersListName(template.Row), Element: strconv.Itoa(number)},
	}
}

// numbersOf implements policy.Numbers.
func (ps *Policies) numbersOf(template string) (numbers []int) {
	for text := range ps.members.MembersOf(numbersListName(template)).All() {
		number, _ := strconv.Atoi(text) // namedPortMemberships has written it
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	return numbers
}

// UndeclaredPorts returns the named ports that no destination pod declares, by the name of each policy of a port.
func (ps *Policies) UndeclaredPorts(k rowgroup.Key) map[string][]string {
	out := map[string][]string{}
	for _, group := range slices.Compact(ps.members.PortGroups(k)) {
		if ports := ps.compiled.Get(group).compiled.UndeclaredPorts(ps.numbersOf); len(ports) > 0 {
			out[group.Namespace()+"/"+group.Name()] = ports
		}
	}
	return out
}

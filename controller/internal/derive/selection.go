// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// presence is what the policies on a network see of a port.
type presence struct {
	network string // "" if they don't see the port
	port    string // the row's name; "" for a port in another zone
	// addrs are the port's own addresses, and virtual its virtual IPs.
	addrs, virtual []string
	// unaddressed means that the pod may use addresses that are not known.
	unaddressed bool
	// attaching means that the port is a plain pod's that has yet to get its first address.
	attaching bool
}

// awaitedBy names the membership of the attaching ports that a policy selects. No row has this name.
//
// Such a port is isolated at once, but joins the policy's port group only with its address: until then it can't use what
// the policy allows. Each change of a member makes ovn-controller build the flows for all of the policy's peers anew.
func awaitedBy(group string) string { return "awaited by " + group }

// presence returns the presence of an active pod's port, as it is or is about to be. A
// port that must go loses its addresses at once, but stays in its port groups, and so
// isolated, until it is gone.
func (st *State) presence(k rowgroup.Key) presence {
	p := st.objects.pods.Get(k.PodName())
	if p == nil || !p.active {
		return presence{}
	}
	var out presence
	held := st.rows.Get(k)
	if held.present {
		out.network, out.port = held.network, k.PortName()
	}
	switch d := st.desiredPort(k); {
	case len(d.Rows.Ports) > 0:
		row := d.Rows.Ports[0]
		out = presence{network: row.ExternalIDs[st.networks.idPrefix+"network"], port: row.Name, addrs: podnet.Texts(d.addrs), virtual: podnet.Texts(d.virtual)}
		e, _ := p.entry(k)
		out.attaching = p.vm == "" && p.attaches(e)
	case d.Keep && held.present:
		out.addrs, out.virtual = strings.Fields(held.addrs), strings.Fields(held.virtual)
		out.unaddressed = held.unaddressed
	case st.objects.placeOf(p) != here:
		if r := st.networks.nads.Get(k.NAD()); r.conf != nil && (!held.present || held.network == r.network) {
			out.network = r.network
			out.addrs, out.virtual = st.addressesElsewhere(k, r.network)
		}
	}
	return out
}

func (st *State) addressesElsewhere(k rowgroup.Key, network string) (own, virtual []string) {
	p, e, ok := st.objects.entryOf(k)
	if !ok {
		return nil, nil
	}
	if s := st.migration(k, p, e); s.disabled && !s.arrived {
		return nil, nil
	}
	addrs, _, _ := st.rights.addresses(k, e, network)
	shared, _ := st.rights.virtualIPs(k, e, network)
	return podnet.Texts(addrs), podnet.Texts(shared)
}

// policyMemberships returns the memberships of a port by the policies and QoS on its network.
func (st *State) policyMemberships(k rowgroup.Key) (out []membership) {
	port := st.presence(k)
	if port.network == "" {
		return nil
	}
	labels := st.objects.pods.Get(k.PodName()).labels
	st.derivations.Run(rowgroup.Selection(k), func() { out = st.policyObjects.selection(k, port, labels) })
	return out
}

// selection returns memberships in the port groups of policies that select a port's pod, and in address sets.
func (ps *policyObjects) selection(k rowgroup.Key, port presence, labels map[string]string) (out []membership) {
	namespaceLabels := ps.objects.labelsOf(k.Namespace())
	if port.port != "" {
		isolated := map[policy.Direction]bool{}
		for o, p := range thatCanSelect(ps, ps.policies, locality{port.network, k.Namespace()}, labels) {
			if !p.policy().Pods.Matches(k.Namespace(), namespaceLabels, labels) {
				continue
			}
			group := p.compiled.Rows.PortGroups[0].Name
			if port.attaching {
				group = awaitedBy(group)
			}
			out = append(out, membership{rowgroup.Policy(o, port.network), group, port.port})
			for _, d := range policy.Directions() {
				isolated[d] = isolated[d] || p.policy().Isolates(d)
			}
		}
		for d, yes := range isolated {
			if yes {
				deny := ps.networks.compiler(port.network).DenyGroup(k.Namespace(), d)
				out = append(out, membership{rowgroup.Deny(port.network, k.Namespace(), d), deny.Name, port.port})
			}
		}
	}
	addrs := slices.Concat(port.addrs, port.virtual)
	if len(addrs) == 0 && !port.unaddressed {
		return out
	}
	for _, namespace := range []string{k.Namespace(), ""} {
		for name, s := range thatCanSelect(ps, ps.setsAt, locality{port.network, namespace}, labels) {
			if s.local && port.port == "" || !s.Selector.Matches(k.Namespace(), namespaceLabels, labels) {
				continue
			}
			if port.unaddressed {
				out = append(out, membership{rowgroup.AddressSet(port.network, name), missingFrom(name), k.PodName()})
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

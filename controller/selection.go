// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// presence is what the policies on a network see of a port.
type presence struct {
	network string // "" if they don't see the port
	port    string // the row's name; "" for a port in another zone
	addrs   []string
	// unaddressed means that the pod may use addresses that are not known.
	unaddressed bool
}

// presence returns the presence of an active pod's port, as it is or is about to be. A
// port that must go loses its addresses at once, but stays in its port groups, and so
// isolated, until it is gone.
func (in *inputs) presence(k key) presence {
	p := in.objects.pods.get(k.podName())
	if p == nil || !p.active {
		return presence{}
	}
	var out presence
	held := in.rows.get(k)
	if held.present {
		out.network, out.port = held.network, podnet.PortName(k.nadKey, k.namespace, k.pod)
	}
	switch d := in.desiredPort(k); {
	case len(d.rows.Ports) > 0:
		row := d.rows.Ports[0]
		out = presence{network: row.ExternalIDs[in.networks.idPrefix+"network"], port: row.Name, addrs: podnet.Texts(d.addrs)}
	case d.keep && held.present:
		out.addrs = strings.Fields(held.addrs)
		out.unaddressed = held.inherited() && held.addrs == ""
	case in.objects.placeOf(p) != here:
		if r := in.networks.nads.get(k.nad()); r.conf != nil && (!held.present || held.network == r.network) {
			out.network, out.addrs = r.network, in.addressesElsewhere(k, r.network)
		}
	}
	return out
}

func (in *inputs) addressesElsewhere(k key, network string) []string {
	p, e, ok := in.objects.entryOf(k)
	if !ok {
		return nil
	}
	if s := in.migration(k, p, e); s.disabled && !s.arrived {
		return nil
	}
	addrs, _, _ := in.rights.addresses(k, e, network)
	return podnet.Texts(addrs)
}

// policyMemberships returns the memberships of a port by the policies and QoS on its network.
func (in *inputs) policyMemberships(k key) (out []membership) {
	port := in.presence(k)
	if port.network == "" {
		return nil
	}
	labels := in.objects.pods.get(k.podName()).labels
	in.derivations.run(selectionKey(k), func() { out = in.policyObjects.selection(k, port, labels) })
	return out
}

// selection returns memberships in the port groups of policies that select a port's pod, and in address sets.
func (ps *policyObjects) selection(k key, port presence, labels map[string]string) (out []membership) {
	namespaceLabels := ps.objects.labelsOf(k.namespace)
	if port.port != "" {
		isolated := map[policy.Direction]bool{}
		for o, p := range thatCanSelect(ps, ps.policies, locality{port.network, k.namespace}, labels) {
			if !p.policy().Pods.Matches(k.namespace, namespaceLabels, labels) {
				continue
			}
			out = append(out, membership{policyKey(o, port.network), p.compiled.Rows.PortGroups[0].Name, port.port})
			for _, d := range policy.Directions() {
				isolated[d] = isolated[d] || p.policy().Isolates(d)
			}
		}
		for d, yes := range isolated {
			if yes {
				deny := ps.networks.compiler(port.network).DenyGroup(k.namespace, d)
				out = append(out, membership{denyKey(port.network, k.namespace, d), deny.Name, port.port})
			}
		}
	}
	if len(port.addrs) == 0 && !port.unaddressed {
		return out
	}
	for _, namespace := range []string{k.namespace, ""} {
		for name, s := range thatCanSelect(ps, ps.setsAt, locality{port.network, namespace}, labels) {
			if !s.Selector.Matches(k.namespace, namespaceLabels, labels) {
				continue
			}
			if port.unaddressed {
				out = append(out, membership{setKey(port.network, name), missingFrom(name), k.podName()})
			}
			for _, a := range port.addrs {
				if s.Holds(a) {
					out = append(out, membership{setKey(port.network, name), name, a})
				}
			}
		}
	}
	return out
}

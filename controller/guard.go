// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// vmsOn names the membership of all ports of virtual machines on a network. No row has this name.
// The membership only tells whether the network needs the guard of open ports.
func vmsOn(network string) string { return "virtual machines on " + network }

func (in *inputs) hasVMs(network string) bool { return in.members.has(vmsOn(network)) }

// guardRows returns the rows that keep the network's ports from harming others.
func (in *inputs) guardRows(n *nad) nbdb.Rows {
	on, physical, guard := podnet.SwitchName(n.conf.Name), podnet.LocalnetPortName(n.conf.Name), in.networks.compiler(n.conf.Name)
	var rows nbdb.Rows
	if in.hasVMs(n.conf.Name) {
		rows = guard.OpenPortGuard()
	}
	if group := guard.AnsweredPorts(); in.members.has(group.Name) {
		rows.PortGroups = append(rows.PortGroups, group)
		rows.ACLs = append(rows.ACLs, guard.AnsweredPortGuard(physical))
	}
	rows.ACLs = append(rows.ACLs, guard.PodGuard(on, physical, n.conf.AllowDHCPServer)...)
	return rows
}

// guardMemberships returns the memberships by which the guard of open ports knows a port. An
// open port is in OpenPorts. The addresses of all others are in PinnedAddresses, which open
// ports may not use; so are those of gateways and DHCP servers. A port whose guest has another
// port's address counts as open. That happens when the guest sends another guest's client
// identifier, and so gets its lease. known is false if too little is known about the port. If its row
// therefore stays as it is, the memberships follow from that row.
func (in *inputs) guardMemberships(k key, p *pod, e entry, network string, known bool) []membership {
	if !in.hasVMs(network) {
		return nil
	}
	var open bool
	var taken []netip.Addr
	if known {
		addrs, _, _ := in.rights.addresses(k, e, network)
		open = p.asks(e) && securityOf(p, e, addrs) == anyAddress && in.objects.placeOf(p) == here
		if !p.open(e) {
			taken = append(taken, addrs...)
		}
		taken = append(taken, e.gateways...)
		taken = append(taken, e.Server)
	} else if h := in.rows.get(k); in.desiredPort(k).keep {
		// An inherited port has no ACL for its own addresses, so the guard would cut it off.
		open = p.vm != "" && !h.inherited() && (h.open || h.addrs == "")
		if !h.open {
			taken = h.leased()
		}
	}
	var out []membership
	guard := in.networks.compiler(network)
	if open {
		out = append(out, membership{networkKey(network), guard.OpenPorts().Name, podnet.PortName(k.nadKey, k.namespace, k.pod)})
	}
	for _, a := range taken {
		if a.Is4() {
			out = append(out, membership{networkKey(network), guard.PinnedAddresses().Name, a.String()})
		}
	}
	return out
}

func (in *inputs) membershipsOf(k key) []membership {
	out := in.policyMemberships(k)
	p, e, ok := in.objects.entryOf(k)
	network, known := in.rows.get(k).network, false
	if r := in.networks.nads.get(k.nad()); ok && r.conf != nil && in.objects.placeOf(p) != unknown {
		network, known = r.network, true
	}
	if p == nil || network == "" {
		return out
	}
	if p.vm != "" {
		out = append(out, membership{networkKey(network), vmsOn(network), podnet.PortName(k.nadKey, k.namespace, k.pod)})
	}
	if ok {
		out = append(out, in.answerMemberships(k, p, e, network)...)
	}
	return append(out, in.guardMemberships(k, p, e, network, known)...)
}

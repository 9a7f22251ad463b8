// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// vmsOn names the membership of all ports of virtual machines on a network. No row has this name.
// The membership only tells whether the network needs the guard of open ports.
func vmsOn(network string) string { return "virtual machines on " + network }

func (st *State) hasVMs(network string) bool { return st.members.has(vmsOn(network)) }

// guardRows returns the rows that keep the network's ports from harming others.
func (st *State) guardRows(n *nad) nbdb.Rows {
	on, physical, guard := podnet.SwitchName(n.conf.Name), podnet.LocalnetPortName(n.conf.Name), st.networks.compiler(n.conf.Name)
	var rows nbdb.Rows
	if st.hasVMs(n.conf.Name) {
		rows = guard.OpenPortGuard()
	}
	if group := guard.AnsweredPorts(); st.members.has(group.Name) {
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
func (st *State) guardMemberships(k rowgroup.Key, p *pod, e entry, network string, known bool) []membership {
	if !st.hasVMs(network) {
		return nil
	}
	var open bool
	var taken []netip.Addr
	if known {
		addrs, _, _ := st.rights.addresses(k, e, network)
		open = p.asks(e) && securityOf(p, e, addrs) == anyAddress && st.objects.placeOf(p) == here
		if !p.open(e) {
			taken = append(taken, addrs...)
		}
		taken = append(taken, e.gateways...)
		taken = append(taken, e.Server)
	} else if h := st.rows.Get(k); st.desiredPort(k).Keep {
		open = p.vm != "" && h.needsGuard
		if !h.open {
			taken = h.leased()
		}
	}
	var out []membership
	guard := st.networks.compiler(network)
	if open {
		out = append(out, membership{rowgroup.Network(network), guard.OpenPorts().Name, k.PortName()})
	}
	for _, a := range taken {
		if a.Is4() {
			out = append(out, membership{rowgroup.Network(network), guard.PinnedAddresses().Name, a.String()})
		}
	}
	return out
}

func (st *State) membershipsOf(k rowgroup.Key) []membership {
	out := st.policyMemberships(k)
	p, e, ok := st.objects.entryOf(k)
	network, known := st.rows.Get(k).network, false
	if r := st.networks.nads.Get(k.NAD()); ok && r.conf != nil && st.objects.placeOf(p) != unknown {
		network, known = r.network, true
	}
	if p == nil || network == "" {
		return out
	}
	if p.vm != "" {
		out = append(out, membership{rowgroup.Network(network), vmsOn(network), k.PortName()})
	}
	if ok {
		out = append(out, st.answerMemberships(k, p, e, network)...)
	}
	return append(out, st.guardMemberships(k, p, e, network, known)...)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// shareAddresses lets each MAC address of a port use the addresses that its workload has on the NAD. The column addresses
// doesn't change, so OVN's answers to ARP, the address sets and the arbitration between ports know only an address's owner.
func (pp *Ports) shareAddresses(rows *nbdb.Rows, port admittedPort) {
	ofSiblings := pp.addressesOfSiblings(port)
	if len(ofSiblings) == 0 && len(port.entry.Stations) == 0 {
		return
	}
	own := pp.arbiter.AllowedOnPort(port.pod, port.entry, port.network)
	shared := slices.Concat(own, ofSiblings).SharedWith(nil)
	security := rows.Ports[0].PortSecurity
	for i, element := range security {
		security[i] = withSharedAddresses(element, shared)
	}
	ipv4 := ofSiblings.SharedWith(own).IPv4().Addrs()
	if len(ipv4) == 0 {
		return
	}
	guards := pp.networks.PolicyNetwork(port.network)
	on, name := pp.networks.Topology(port.network).Switch, port.key.PortName()
	rows.ACLs = append(rows.ACLs, guards.SiblingARPGuard(on, name, ipv4))
	if port.entry.GuestSetsIPv4() {
		rows.ACLs = append(rows.ACLs, guards.GuestWithSiblings(on, name, ipv4))
	}
}

// addressesOfSiblings returns the addresses that the pod's other ports on the same NAD may use.
func (pp *Ports) addressesOfSiblings(port admittedPort) (list portaddr.List) {
	for _, e := range port.pod.Entries {
		if !portaddr.AreSiblings(port.entry.Key.NADKey(), e.Key.NADKey()) {
			continue
		}
		isRemote := pp.objects.LocationOf(port.pod) == input.InOtherZone // as the source of a port on standby can be
		if sibling, _, ok := pp.admitPort(e.Key); isRemote || ok && sibling.network == port.network {
			list = append(list, pp.arbiter.AllowedOnPort(port.pod, e, port.network)...)
		}
	}
	return list
}

// withSharedAddresses adds addresses to an element of port_security, but only in the families in which it is pinned. So it
// switches no family on, and a client without a lease can still use only DHCP.
func withSharedAddresses(element string, shared portaddr.List) string {
	words := strings.Fields(element)
	var pinned []netip.Addr
	var prefixes []netip.Prefix
	for _, word := range words {
		if a, err := netip.ParseAddr(word); err == nil && !a.IsUnspecified() {
			pinned = append(pinned, a)
		}
		if p, err := netip.ParsePrefix(word); err == nil && word != nbrows.AnyAddress {
			prefixes = append(prefixes, p)
		}
	}
	missing := shared.Where(func(a portaddr.Address) bool {
		hasFamily := slices.ContainsFunc(pinned, func(own netip.Addr) bool { return own.Is4() == a.Addr().Is4() })
		return hasFamily && !slices.Contains(pinned, a.Addr())
	})
	virtual := missing.Where(func(a portaddr.Address) bool { return a.IsShared() && !podnet.PrefixesCover(prefixes, a.Prefix) })
	return strings.Join(slices.Concat(words, podnet.Texts(missing.Own().Addrs()), virtualIPSecurity(virtual.Addrs())), " ")
}

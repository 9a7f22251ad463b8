// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// virtualIPSecurity returns the words of port_security that allow virtual IPs. Many addresses become prefixes, each of which
// costs OVN as much as one address.
func virtualIPSecurity(virtual []netip.Addr) []string {
	if len(virtual) <= podnet.MaxVirtualIPs {
		return podnet.Texts(virtual)
	}
	return podnet.Texts(addrspan.PrefixesOf(virtual))
}

// sharingGuestACLs returns the ACL, if any, that lets a guest send from shared IPv4 addresses while its port is open. It exists
// even while the port is pinned, because adding an ACL is expensive.
func (pp *Ports) sharingGuestACLs(port, network string, shared []netip.Addr) []nbdb.ACL {
	ipv4 := slices.DeleteFunc(slices.Clone(shared), netip.Addr.Is6)
	if len(ipv4) == 0 {
		return nil
	}
	return []nbdb.ACL{pp.networks.PolicyNetwork(network).SharingGuest(pp.networks.Topology(network).Switch, port, ipv4)}
}

// adoptedForClients returns those of a port's addresses that its guest has adopted as the gateway or as a DHCP server.
// The entries of its clients name them, so an open port needs sharingGuestACLs to send from them.
func adoptedForClients(e input.Entry, allowed []netip.Addr) (addrs []netip.Addr) {
	privileges := e.Static.Privileges()
	for _, granted := range e.AdoptedGrants() {
		isGateway := privileges.HasRole(podnet.RoleGateway) && !granted.Gateway.IsValid()
		hasClients := isGateway || privileges.HasRole(podnet.RoleDHCPServer)
		if a := granted.Addr.Addr(); hasClients && slices.Contains(allowed, a) {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

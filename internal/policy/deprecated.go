// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// DHCPServerGuard returns the two ACLs that let only the physical network, behind the localnet port, have DHCP servers.
//
// Deprecated: Use [Network.PodGuard], which also guards pods that have no address.
func (n Network) DHCPServerGuard(switchName, localnetPort string) []nbdb.ACL {
	return slices.DeleteFunc(n.PodGuard(switchName, localnetPort, false), func(acl nbdb.ACL) bool {
		kind := acl.ExternalIDs[idType]
		return kind != "physicalAllow" && kind != "dhcpServerGuard"
	})
}

// OpenPorts returns the port group of the ports that are not pinned to an address.
//
// Deprecated: Use [Network.OpenGuests].
func (n Network) OpenPorts() nbdb.PortGroup {
	return n.portGroup(ownerCluster, id{idName, "openPorts"})
}

// OpenPortGuard returns the ACLs of OpenPorts, with the port group and the address set. An open
// port may ask a DHCP server for an address, ask by ARP whether that is free (RFC 5227), and send
// what OpenPortAddresses allows. It must never send from PinnedAddresses: those of the network's
// gateways and DHCP servers, and those that other ports are pinned to.
//
// Deprecated: Use [Network.GuestGuard], whose ports open and close without a full recompute in OVN.
func (n Network) OpenPortGuard() nbdb.Rows {
	group, taken := n.OpenPorts(), n.PinnedAddresses()
	of := Egress.of(group.Name)
	guard := func(kind string, priority int, match, action string) nbdb.ACL {
		return n.guard(group.Name, group.ExternalIDs[idName], kind, priority, match, action)
	}
	return nbdb.Rows{
		PortGroups:  []nbdb.PortGroup{group},
		AddressSets: []nbdb.AddressSet{taken},
		ACLs: []nbdb.ACL{
			guard("openPortGuard", priorityTaken, and(of, n.taken(taken.Name)), actionDrop),
			guard("openPortAllow", priorityOwn, and(of, n.asking()), actionAllow),
			guard("openPortDeny", priorityOpen, of, actionDrop),
		},
	}
}

// taken returns a match for packets from the addresses of a set, and for all IPv6 on a network without it.
func (n Network) taken(set string) string {
	match := fmt.Sprintf("arp.spa == {$%[1]s} || ip4.src == {$%[1]s}", set)
	if !n.IPv6 {
		match += " || ip6"
	}
	return "(" + match + ")"
}

// OpenPortAddresses returns the ACL that lets one port of OpenPorts send from addrs. If the port
// chooses its address itself, it may send from any that is not somebody else's.
//
// Deprecated: Use [Network.GuestSlots] and [Network.ChoosingGuests].
func (n Network) OpenPortAddresses(switchName, port string, addrs []netip.Addr, chooses bool) []nbdb.ACL {
	match := fmt.Sprintf("inport == %q", port)
	switch {
	case chooses:
	case len(addrs) == 0:
		return nil
	default:
		own := podnet.Texts(addrs)
		match = and(match, "(arp.spa == {"+strings.Join(own, ", ")+"} || "+addresses{familyIPv4: own}.match(source)+")")
	}
	return []nbdb.ACL{n.guard(switchName, port, "openPortAddresses", priorityOwn, match, actionAllow)}
}

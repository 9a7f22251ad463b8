// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Matches for what every pod may send and receive, even if a policy denies everything else. Don't
// negate matchNeighbour: ovn-controller refuses that, and only logs it.
const (
	matchNeighbour  = "(arp || nd)"
	matchDHCPServer = "udp.src==67 && udp.dst==68" // RFC 2131, 4.1
	matchDHCPClient = "udp.src==68 && udp.dst==67"
	// A DHCPv6 client sends from a link-local address to the group of all servers and relay agents, so neither its
	// messages nor the replies cross a router. A client that a server has invited to use unicast gets no answer to that,
	// and rebinds through the group. Replies can have any source port (RFC 8415, 7.2).
	matchDHCPv6Server = "ip6.dst == fe80::/64 && udp.dst==546"
	matchDHCPv6Client = "ip6.dst == ff02::1:2 && udp.src==546 && udp.dst==547"
	// A switch that snoops stops a multicast stream unless the pod answers its queries. These messages go to a group,
	// and no router forwards them (RFC 3376, 4; RFC 3810, 5). Most releases of OVN let MLD past all ACLs, but 23.03.0
	// doesn't for egress policies.
	matchIGMP = "igmp && ip4.mcast && ip.ttl == 1"
	matchMLD  = "icmp6.type == {130, 131, 132, 143} && ip6.mcast && ip.ttl == 1"
)

// DenyGroup returns the port group of all pods of a namespace that some policy isolates in a
// direction. All policies of the namespace share it.
func (n Network) DenyGroup(namespace string, d Direction) nbdb.PortGroup {
	return n.portGroup(ownerNamespace, id{idName, namespace}, id{idDirection, string(d)})
}

// KnownDHCPServers returns the address set of the DHCP servers to which the ports of a namespace's DenyGroup for egress
// may send by unicast. A server that is not in the set still gets the broadcast with which a client rebinds.
func (n Network) KnownDHCPServers(namespace string) nbdb.AddressSet {
	return n.addressSet(familyIPv4, ownerNamespace, id{idName, namespace}, id{idDirection, string(Egress)}, id{idType, "knownServers"})
}

// UnknownServerGroup returns the port group of those ports of a namespace's DenyGroup for egress whose DHCP server no
// daemon reports.
func (n Network) UnknownServerGroup(namespace string) nbdb.PortGroup {
	return n.portGroup(ownerNamespace, id{idName, namespace}, id{idDirection, string(Egress)}, id{idType, "unknownServer"})
}

// UnknownServerRows returns the UnknownServerGroup, and the ACL that lets its ports renew and release a lease at any server.
func (n Network) UnknownServerRows(namespace string) nbdb.Rows {
	group := n.UnknownServerGroup(namespace)
	ids := n.externalIDs(ownerNamespace, id{idName, namespace}, id{idDirection, string(Egress)}, id{idType, "unknownServerAllow"})
	allow := policyACL(group.Name, Egress, priorityAllow, and(Egress.of(group.Name), "ip4", matchDHCPClient), actionAllow, ids)
	return nbdb.Rows{PortGroups: []nbdb.PortGroup{group}, ACLs: []nbdb.ACL{allow}}
}

// DefaultDeny returns the DenyGroup and its ACLs, which drop everything but ARP, neighbour discovery, IGMP, MLD and DHCP.
// For egress it also returns KnownDHCPServers, so that one transaction writes the set and the ACL that needs it.
func (n Network) DefaultDeny(namespace string, d Direction) nbdb.Rows {
	group := n.DenyGroup(namespace, d)
	of := d.of(group.Name)
	entry := func(kind string, priority int, match, action string) nbdb.ACL {
		ids := n.externalIDs(ownerNamespace, id{idName, namespace}, id{idDirection, string(d)}, id{idType, kind})
		return policyACL(group.Name, d, priority, match, action, ids)
	}
	// Replies may come from any address, because no lease names the relay agents or a server's failover partner.
	dhcp, dhcpv6 := and("ip4", matchDHCPServer), matchDHCPv6Server
	var sets []nbdb.AddressSet
	if d == Egress {
		servers := n.KnownDHCPServers(namespace)
		sets = []nbdb.AddressSet{servers}
		dhcp, dhcpv6 = and(fmt.Sprintf("ip4.dst == {255.255.255.255, $%s}", servers.Name), matchDHCPClient), matchDHCPv6Client
	}
	rows := nbdb.Rows{
		PortGroups:  []nbdb.PortGroup{group},
		AddressSets: sets,
		ACLs: []nbdb.ACL{
			entry("defaultDeny", priorityDeny, of, actionDrop),
			entry("arpAllow", priorityAllow, and(of, matchNeighbour), actionAllow),
			entry("igmpAllow", priorityAllow, and(of, matchIGMP), actionAllow),
			// This has to be allow-related: without such an ACL on the switch, OVN tracks no
			// connections, and would drop the replies on connections that a pod has opened.
			entry("dhcpAllow", priorityAllow, and(of, dhcp), actionAllowRelated),
		},
	}
	rows.ACLs = append(rows.ACLs, n.untrackedDHCP(namespace, d)...)
	if n.IPv6 {
		rows.ACLs = append(rows.ACLs, entry("mldAllow", priorityAllow, and(of, matchMLD), actionAllow))
		// A tracked connection would let the pod send back to whichever port a datagram came from.
		rows.ACLs = append(rows.ACLs, entry("dhcpv6Allow", priorityAllow, and(of, dhcpv6), actionAllowStateless))
	}
	return rows
}

const (
	actionAllowStateless = "allow-stateless"
	// priorityUntracked is below all other ACLs, so that these still decide whether a packet passes. OVN
	// skips conntrack for a packet that matches a stateless ACL of any priority.
	priorityUntracked = 1
)

// untrackedDHCP returns ACLs of a DenyGroup that keep the exchanges of DHCP clients out of conntrack. They
// match all ports of the switch, since one DenyGroup makes OVN track them all.
//
// The userspace datapath of Open vSwitch 3.1.0 to 3.1.2 aborts if a packet belongs to a connection that has
// expired and is not swept yet. DHCP always uses the same ports, so a RELEASE that follows a renewal by
// 30 to 50 seconds can be such a packet.
func (n Network) untrackedDHCP(namespace string, d Direction) []nbdb.ACL {
	group := n.DenyGroup(namespace, d)
	entry := func(kind string, traffic Direction, match string) nbdb.ACL {
		ids := n.externalIDs(ownerNamespace, id{idName, namespace}, id{idDirection, string(d)}, id{idType, kind})
		return acl(group.Name, traffic, priorityUntracked, match, actionAllowStateless, ids)
	}
	replies := matchDHCPServer
	if n.IPv6 {
		// OVN doesn't track what DHCPv6 clients send.
		replies = either([]string{"(" + matchDHCPServer + ")", "(" + matchDHCPv6Server + ")"})
	}
	return []nbdb.ACL{
		entry("dhcpRequestUntracked", Egress, matchDHCPClient),
		entry("dhcpReplyUntracked", Ingress, replies),
	}
}

// UntrackedDHCPAgent returns the ACLs that keep messages for DHCP servers and relay agents out of conntrack at the port
// of one of them, for the same reason as untrackedDHCP.
func (n Network) UntrackedDHCPAgent(switchName, port string) []nbdb.ACL {
	entry := func(d Direction, field string) nbdb.ACL {
		ids := n.externalIDs(ownerCluster, id{idName, port}, id{idDirection, string(d)}, id{idType, "dhcpAgentUntracked"})
		return acl(switchName, d, priorityUntracked, fmt.Sprintf("%s == %q && udp.dst == {67, 547}", field, port), actionAllowStateless, ids)
	}
	return []nbdb.ACL{entry(Egress, "inport"), entry(Ingress, "outport")}
}

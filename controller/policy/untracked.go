// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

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

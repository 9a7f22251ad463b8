// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// matchServing matches what only a DHCP server sends to clients, which accept any source port. Open vSwitch
// doesn't show the UDP ports of fragments. So every broadcast fragment is taken to be from a server. The node
// checks the other fragments (cniserver/internal/core/filter/fragments.go).
const matchServing = "(udp.dst==68 || (ip4.dst == 255.255.255.255 && ip.is_frag))"

// matchConfiguring matches what only a DHCPv6 server sends to clients, and what only a router
// sends: router advertisements and redirects (RFC 4861). Where OVN tracks connections, it lets
// router advertisements pass before any ACL. So the node stops them, too.
const matchConfiguring = "(" + matchServingIPv6 + ") || " + matchRouting

const (
	matchServingIPv6 = "ip6 && udp.dst==546"
	matchRouting     = "icmp6.type == {134, 137}"
)

// serving returns a match for packets that only DHCP servers and, with IPv6, routers send.
func (n Network) serving() string {
	if n.IPv6 {
		return "(" + matchServing + " || " + matchConfiguring + ")"
	}
	return matchServing
}

// matchNobody matches IPv4 packets from a host without an address (RFC 1122, 3.2.1.3).
const matchNobody = "ip4.src == 0.0.0.0"

// matchProbe matches the ARP with which a host asks whether an address is free (RFC 5227).
const matchProbe = "arp.spa == 0.0.0.0"

// matchAsking matches what a host sends to get an address: DHCP, and ARP probes.
const matchAsking = "(" + matchProbe + " || (" + matchDHCPClient + "))"

// asking returns matchAsking. With IPv6 it also matches all IPv6, which port security limits to the
// port's own addresses.
func (n Network) asking() string {
	if n.IPv6 {
		return "(" + matchAsking + " || ip6)"
	}
	return matchAsking
}

// Priorities of guards, above those of all policies.
const (
	priorityPhysical = 2005 - iota // what comes from the physical network
	priorityServing                // DHCP servers and routers in pods, and answers to ARP for a sibling port
	priorityAsking                 // DHCP clients without an address, and virtual IPs of open ports
	priorityTaken                  // packets from somebody else's address, or from none
	priorityOwn                    // what an open port may send
	priorityOpen                   // everything else from an open port
)

// PodGuard returns ACLs for the pods on a switch. Unless servers is set, a pod must not send what
// only a DHCP server or a router sends. Without an address, it may send only a DHCP client's
// messages. The physical network, behind the localnet port, may send both. That takes an ACL of its
// own, since OVN can't match "any port but this one".
func (n Network) PodGuard(switchName, localnetPort string, servers bool) []nbdb.ACL {
	guard := func(kind string, priority int, match, action string) nbdb.ACL {
		return n.guard(switchName, "podPorts", kind, priority, match, action)
	}
	acls := []nbdb.ACL{
		guard("physicalAllow", priorityPhysical, and(fmt.Sprintf("inport == %q", localnetPort), "("+n.serving()+" || "+matchNobody+")"), actionAllow),
		guard("dhcpClientAllow", priorityAsking, and(matchNobody, "ip4.dst == 255.255.255.255 && "+matchDHCPClient), actionAllow),
		guard("noAddressGuard", priorityTaken, matchNobody, actionDrop),
	}
	if !servers {
		acls = append(acls, guard("dhcpServerGuard", priorityServing, n.serving(), actionDrop))
	}
	return acls
}

// AnsweredPorts returns the port group of the ports whose guests get their DHCP answers from OVN.
func (n Network) AnsweredPorts() nbdb.PortGroup {
	return n.portGroup(ownerCluster, id{idName, "answeredPorts"})
}

// AnsweredPortGuard returns an ACL that keeps the DHCP messages of these guests from the physical
// network. OVN lets pass what it doesn't answer, such as a RELEASE.
func (n Network) AnsweredPortGuard(localnetPort string) nbdb.ACL {
	group := n.AnsweredPorts()
	ids := n.externalIDs(ownerCluster, id{idName, group.ExternalIDs[idName]}, id{idDirection, string(Ingress)}, id{idType, "answeredPortGuard"})
	match := and(fmt.Sprintf("outport == %q && inport == @%s", localnetPort, group.Name), matchDHCPClient)
	return acl(group.Name, Ingress, priorityPhysical, match, actionDrop, ids)
}

// AskingPort returns the ACLs for the open port of a plain pod, which may only ask for an address.
func (n Network) AskingPort(switchName, port string) []nbdb.ACL {
	of := fmt.Sprintf("inport == %q", port)
	return []nbdb.ACL{
		n.guard(switchName, port, "openPortAllow", priorityOwn, and(of, n.asking()), actionAllow),
		n.guard(switchName, port, "openPortDeny", priorityOpen, of, actionDrop),
		n.guard(switchName, port, "openPortUntracked", priorityUntracked, and(of, "ip4"), actionAllowStateless), // see ReplyGuard
	}
}

// guard returns an ACL, on a port group or a switch, that takes precedence over all ACLs of
// policies. name says whom it is about.
func (n Network) guard(on, name, kind string, priority int, match, action string) nbdb.ACL {
	ids := n.externalIDs(ownerCluster, id{idName, name}, id{idDirection, string(Egress)}, id{idType, kind})
	return acl(on, Egress, priority, match, action, ids)
}

// ingressGuard is like guard, but for frames that leave the switch.
func (n Network) ingressGuard(on, name, kind string, priority int, match, action string) nbdb.ACL {
	ids := n.externalIDs(ownerCluster, id{idName, name}, id{idDirection, string(Ingress)}, id{idType, kind})
	return acl(on, Ingress, priority, match, action, ids)
}

// priorityOtherZones is above that of all guards.
const priorityOtherZones = priorityPhysical + 2

// OtherZones returns the ACLs that exempt the port to a transit switch from guards and from conntrack. Each zone checks the
// frames of its own ports. OVN before 25.09.3 would track connections on this port once the switch has a policy, and drop them.
func (n Network) OtherZones(switchName, port string) []nbdb.ACL {
	allow := func(d Direction, field string) nbdb.ACL {
		ids := n.externalIDs(ownerCluster, id{idName, "otherZones"}, id{idDirection, string(d)}, id{idType, "otherZonesAllow"})
		return acl(switchName, d, priorityOtherZones, fmt.Sprintf("%s == %q", field, port), actionAllowStateless, ids)
	}
	return []nbdb.ACL{allow(Egress, "inport"), allow(Ingress, "outport")}
}

const (
	macBits = 48
	// groupBit is set in the MAC addresses of broadcasts and multicasts.
	groupBit = 1 << 40
)

// OtherHostsGuard returns an ACL for a port with the address "unknown", which drops the unicast frames for other MAC
// addresses than its own. Such a port gets a copy of all that its node's pods send to the physical network. Port security
// drops the copies too, but only after policies have logged and tracked them, and a QoS has charged their sender again.
func (n Network) OtherHostsGuard(switchName, port string, own []net.HardwareAddr) nbdb.ACL {
	var numbers []uint64
	for _, mac := range own {
		numbers = append(numbers, binary.BigEndian.Uint64(append([]byte{0, 0}, mac...)))
	}
	match := fmt.Sprintf("outport == %q && eth.dst == {%s}", port, strings.Join(unicastMACsExcept(numbers, 0, 0), ", "))
	ids := n.externalIDs(ownerCluster, id{idName, port}, id{idDirection, string(Ingress)}, id{idType, "otherHostsGuard"})
	return acl(switchName, Ingress, priorityPhysical, match, actionDrop, ids)
}

// unicastMACsExcept returns masked MAC addresses that cover the unicast addresses with a prefix, except for some. With the
// operator "!=", OVN would multiply the flows of all exceptions with each other.
func unicastMACsExcept(exceptions []uint64, prefix uint64, length int) []string {
	mask := ^uint64(0) << (macBits - length)
	hasException := slices.ContainsFunc(exceptions, func(mac uint64) bool { return mac&mask == prefix })
	switch {
	case prefix&groupBit != 0, hasException && length == macBits:
		return nil
	case !hasException:
		return []string{formatMAC(prefix) + "/" + formatMAC(mask|groupBit)}
	}
	nextBit := uint64(1) << (macBits - length - 1)
	return append(unicastMACsExcept(exceptions, prefix, length+1), unicastMACsExcept(exceptions, prefix|nextBit, length+1)...)
}

func formatMAC(number uint64) string {
	return net.HardwareAddr(binary.BigEndian.AppendUint64(nil, number)[2:]).String()
}

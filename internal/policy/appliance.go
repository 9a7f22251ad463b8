// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These ACLs exempt one port from PodGuard. Its frames reach other nodes by the physical network, so no other zone needs
// a row. Policies apply in a later stage.

// DHCPServerPort returns the ACLs that let a port answer DHCP clients. They outrank GuestGuard, so they name the IPv4
// sources that the port may use. Port security always limits those of IPv6. untrackedDHCP says why they are stateless.
func (n Network) DHCPServerPort(switchName, port string, sources []netip.Prefix) (acls []nbdb.ACL) {
	allow := func(kind, match string) {
		acls = append(acls, n.guard(switchName, port, kind, priorityPhysical, and(fmt.Sprintf("inport == %q", port), match), actionAllowStateless))
	}
	if len(sources) > 0 {
		allow("dhcpServerAllow", and(fmt.Sprintf("ip4.src == {%s}", strings.Join(podnet.Texts(sources), ", ")), matchServing))
	}
	if n.IPv6 {
		allow("dhcpv6ServerAllow", matchServingIPv6)
	}
	return acls
}

// IPv6RouterPort returns the ACL that lets a port send router advertisements and redirects.
func (n Network) IPv6RouterPort(switchName, port string) nbdb.ACL {
	return n.guard(switchName, port, "ipv6RouterAllow", priorityPhysical, and(fmt.Sprintf("inport == %q", port), matchRouting), actionAllow)
}

// AdvertisingPort returns the ACL that exempts a port's router advertisements from egress policies. Most releases of OVN
// do that themselves, but 23.03.0 doesn't.
func (n Network) AdvertisingPort(switchName, port string) nbdb.ACL {
	out := n.guard(switchName, port, "advertisementAllow", priorityAllow, and(fmt.Sprintf("inport == %q", port), "nd_ra"), actionAllow)
	out.Options = map[string]string{"apply-after-lb": "true"}
	return out
}

// RouterARPGuard returns the ACL that keeps a router from claiming by ARP the IPv4 prefixes that it forwards. Port
// security allows ARP for every address that a port may send from.
func (n Network) RouterARPGuard(switchName, port string, forwarded []netip.Prefix) nbdb.ACL {
	match := fmt.Sprintf("inport == %q && arp.spa == {%s}", port, strings.Join(podnet.Texts(forwarded), ", "))
	return n.guard(switchName, port, "routedARPGuard", priorityTaken, match, actionDrop)
}

// ForwardingGuest returns the ACL that lets a guest forward IPv4 prefixes while its port is open. GuestGuard still drops
// what it sends from PinnedAddresses, and policies apply in a later stage.
func (n Network) ForwardingGuest(switchName, port, mac string, forwarded []netip.Prefix) nbdb.ACL {
	match := fmt.Sprintf("inport == %q && eth.src == %s && ip4.src == {%s}", port, mac, strings.Join(podnet.Texts(forwarded), ", "))
	return n.guard(switchName, port, "routedAllow", priorityOwn, match, actionAllow)
}

// StationsOfAnsweredPort returns the ACL that lets the DHCP messages of a port's further stations past AnsweredPortGuard.
// mac is the port's own MAC address. The ACL names no station, so it doesn't change when one comes or goes.
func (n Network) StationsOfAnsweredPort(switchName, localnetPort, port, mac string) nbdb.ACL {
	ids := n.externalIDs(ownerCluster, id{idName, port}, id{idDirection, string(Ingress)}, id{idType, "stationsAllow"})
	match := and(fmt.Sprintf("outport == %q && inport == %q && eth.src != %s", localnetPort, port, mac), matchDHCPClient)
	return acl(switchName, Ingress, priorityPhysical+1, match, actionAllow, ids)
}

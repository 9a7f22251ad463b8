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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// SiblingARPGuard returns the ACL that leaves the answer to ARP to the port that owns an address. ofSiblings are the IPv4
// addresses of the pod's other ports. Linux answers on all of them, and a neighbor would pick any. But OVN tracks
// connections for each port, and drops a reply that arrives at another port than the request has left.
func (n Network) SiblingARPGuard(switchName, port string, ofSiblings []netip.Addr) nbdb.ACL {
	match := fmt.Sprintf("inport == %q && arp.op == 2 && arp.spa == {%s}", port, strings.Join(compactTexts(ofSiblings), ", "))
	return n.guard(switchName, port, "siblingARPGuard", priorityServing, match, actionDrop)
}

// GuestWithSiblings returns the ACL that lets a guest send from the IPv4 addresses of its other ports while this one is
// open, although they may be PinnedAddresses. Policies apply in a later stage.
func (n Network) GuestWithSiblings(switchName, port string, ofSiblings []netip.Addr) nbdb.ACL {
	match := and(fmt.Sprintf("inport == %q", port), sentFrom(compactTexts(ofSiblings)))
	return n.guard(switchName, port, "siblingAllow", priorityAsking, match, actionAllow)
}

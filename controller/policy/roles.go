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

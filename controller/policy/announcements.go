// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// AnnouncementGuard returns an ACL that drops a port's gratuitous ARP requests for an address, even in audit mode. No match can
// tell the requests that ovn-controller sends from the workload's own.
func (n Network) AnnouncementGuard(switchName, port string, addr netip.Addr) nbdb.ACL {
	match := fmt.Sprintf("inport == %q && arp.op == 1 && arp.spa == %s && arp.tpa == %[2]s", port, addr)
	return n.guard(switchName, port, "announcementGuard", priorityPhysical+1, match, actionDrop)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
)

// firstOVNWithVirtualARP is the first version of OVN whose port security lets a watcher.VirtualARP pass.
const firstOVNWithVirtualARP = "26.03"

// isAllowedVirtualARP reports whether a sighting is a watcher.VirtualARP that the node's OVN is known to let pass.
func (g *guestPorts) isAllowedVirtualARP(seen watcher.Sighting) bool {
	_, ok := seen.(watcher.VirtualARP)
	return ok && g.ovnVersion != nil && g.ovnVersion() >= firstOVNWithVirtualARP // versions begin with two digits for the year
}

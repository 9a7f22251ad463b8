// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
)

// firstOVNWithVirtualARP is the first version of OVN whose port security lets a watcher.VirtualARP pass.
const firstOVNWithVirtualARP = "26.03"

// isAllowedVirtualARP reports whether a sighting is a watcher.VirtualARP that the node's OVN is known to let pass.
func (g *guestPorts) isAllowedVirtualARP(seen watcher.Sighting) bool {
	_, ok := seen.(watcher.VirtualARP)
	return ok && g.ovnVersion != nil && g.ovnVersion() >= firstOVNWithVirtualARP // versions begin with two digits for the year
}

// watchForVRRPMACs listens for VRRP's virtual MAC addresses and for forwarded packets at the port of a possible router that
// is not watched otherwise, such as that of a plain pod. This only causes Events, so nothing is stored in the attachment's
// record.
func (g *Tracker) watchForVRRPMACs(a state.Attachment) error {
	if !a.MayForward() {
		return nil
	}
	incidentsOnly := withoutAddressLearning(watcher.NewState(g.keeper.Now()))
	port := watcher.Port{Key: a.Key(), Interface: a.HostIfName, MAC: a.HardwareAddr(), FurtherMACs: a.VirtualMACs(), OnlyVirtualMAC: true}
	port.Sources = g.sourcesOf(a.Key())
	return g.ports.watch(port, state.GuestPort{State: incidentsOnly}, nil)
}

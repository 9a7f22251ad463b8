// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
)

// watchForVRRPMACs listens for VRRP's virtual MAC addresses and for forwarded packets at the port of a possible router that
// is not watched otherwise, such as that of a plain pod. This only causes Events, so nothing is stored in the attachment's
// record.
func (g *Tracker) watchForVRRPMACs(a state.Attachment) error {
	if !a.MayForward() {
		return nil
	}
	incidentsOnly := withoutAddressLearning(watcher.NewState(g.keeper.Now()))
	port := watcher.Port{Key: a.Key(), Interface: a.HostIfName, MAC: a.HardwareAddr(), OnlyVirtualMAC: true}
	port.Sources = g.sourcesOf(a.Key())
	return g.ports.watch(port, state.GuestPort{State: incidentsOnly}, nil)
}

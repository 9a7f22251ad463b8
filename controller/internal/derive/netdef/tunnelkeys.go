// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// If two switches request the same tunnel key, ovn-northd gives one of them another and only logs that. The zones might choose
// differently, and so join two networks.

// tunnelKeyOf returns the key of a network's transit switch, or 0 if it has none.
func (nets *Networks) tunnelKeyOf(network string, s netsettings.Settings) int {
	if !nets.objects.HasZones() || !s.Segment(network).IsRouted() {
		return 0
	}
	return topology.Layer2(network).TunnelKey(s.TunnelKey)
}

// reserveTunnelKey records that a network has its tunnel key, unless another has it already.
func (u uplinkReservations) reserveTunnelKey(network string, s netsettings.Settings) {
	if key := u.nets.tunnelKeyOf(network, s); key != 0 && u.tunnelKeys[key] == "" {
		u.tunnelKeys[key] = network
	}
}

// findTunnelKeyConflict is the part of findConflict that is about the tunnel key.
func (u uplinkReservations) findTunnelKeyConflict(n *input.NAD) string {
	key := u.nets.tunnelKeyOf(n.Conf.Name, n.Settings())
	holder := u.tunnelKeys[key]
	if holder == "" || holder == n.Conf.Name {
		return ""
	}
	u.disputes.addRejectedNAD(holder, u.nets.nadHasPods(n))
	return fmt.Sprintf("tunnel key %d is in use by network %q: set ipam.relay.tunnelKey to another number from %d to %d", key, holder, podnet.MinTunnelKey, podnet.MaxTunnelKey)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
)

// passOnEditedUplink has the network's uplink written into a port's entry, if its node may know another one.
func (pp *Ports) passOnEditedUplink(out *derived.Outcome, port admittedPort) {
	var isOutdated bool
	switch written, nic := port.entry.Uplink, port.entry.NIC(); {
	case written != nil:
		isOutdated = *written != port.uplink
	case pp.hasEditedUplink(port):
		// The transaction that changes the network's rows removes the evidence of the edit, and the controller may end after it.
		out.Rows.Ports[0].ExternalIDs[nbrows.UplinkEditedKey] = "true"
		isOutdated = true
	case nic.PhysicalNetwork != "": // a VM's entry also shows an edit that an earlier release has applied
		isOutdated = nic.PhysicalNetwork != port.uplink.PhysicalNetwork || nic.VLAN != port.uplink.VLAN
	}
	if isOutdated {
		out.Uplink = new(port.uplink)
	}
}

// hasEditedUplink reports whether the database shows that an existing port has had another uplink.
func (pp *Ports) hasEditedUplink(port admittedPort) bool {
	row := pp.rows.Get(port.key)
	if !row.Present {
		return false
	}
	previous := pp.rows.LastKnownSettings(row.Network).Uplink()
	return row.UplinkEdited || previous.IsValid() && previous != port.uplink
}

// silentNextHop returns the next hop of a port's router if a working node says that the port doesn't reach the site.
func (pp *Ports) silentNextHop(port admittedPort) *derived.Neighbor {
	if !port.uplink.NextHop.IsValid() || !port.entry.IsSiteUnreachable || pp.objects.OnDeadNode(port.pod) {
		return nil
	}
	return &derived.Neighbor{Network: port.network, Topology: pp.networks.Topology(port.network).Name, Addr: port.uplink.NextHop}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
)

const standbyName = "eth1"

// AddStandbyUplink makes the node's uplink the active member of an active-backup bond. The switch knows nothing of the bond, so
// it floods what one member sends to the other. The node's bridge ignores the standby. It must be called before the daemon starts.
func (n *Node) AddStandbyUplink() {
	own, atSwitch := n.segment.newCable()
	own.fate = n.uplink.fate
	n.standby = own
	n.segment.locked(func() { n.segment.site.add(atSwitch) })
}

func (o opener) UplinkInterfaces(context.Context, string) ([]vswitch.UplinkInterface, error) {
	uplinks := []vswitch.UplinkInterface{{Name: uplinkName, MAC: o.uplinkMAC, IsBonded: o.standby != nil}}
	if o.standby != nil {
		uplinks = append(uplinks, vswitch.UplinkInterface{Name: standbyName, IsBonded: true, IsInactive: true})
	}
	return uplinks, nil
}

func (n *Node) uplinkNamed(ifname string) *netInterface {
	if ifname == standbyName {
		return n.standby
	}
	return n.uplink
}

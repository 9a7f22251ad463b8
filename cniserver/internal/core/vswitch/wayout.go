// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"net"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// WayOut returns the device through which a segment's packets leave the node, and how many bytes a tunnel adds to them. Of
// several uplinks it returns the best one, since the segment may not use the others. The device is zero if there is none.
func (v *Switch) WayOut(ctx context.Context, on state.Segment) (device Device, overhead int, err error) {
	if on.IsRouted() {
		return v.TunnelMTUBottleneck(ctx)
	}
	bridge, err := v.PhysicalBridge(ctx, on.PhysicalNetwork)
	if err != nil {
		return Device{}, 0, err
	}
	uplinks, err := v.Uplinks(ctx, bridge)
	for i, uplink := range uplinks {
		if i == 0 || !uplink.Down && (device.Down || uplink.MTU > device.MTU) {
			device = uplink
		}
	}
	return device, 0, err
}

// UplinkInterface is a network device of an uplink.
type UplinkInterface struct {
	Name string
	MAC  net.HardwareAddr
	// IsBonded says that it is a member of a bond of Open vSwitch.
	IsBonded bool
	// IsInactive says that another member is the bond's active one. Without LACP, a bond accepts broadcasts only there.
	IsInactive bool
	// DropsOwnFrames says that the bond has the mode balance-slb, which expects the node's frames to come back.
	DropsOwnFrames bool
}

// UplinkInterfaces returns the devices with a link by which the node reaches a physical network. It returns none if some of the
// frames bypass the kernel, as with DPDK.
func (v *Switch) UplinkInterfaces(ctx context.Context, physicalNetwork string) (found []UplinkInterface, err error) {
	bridge, err := v.PhysicalBridge(ctx, physicalNetwork)
	if err != nil {
		return nil, err
	}
	w, err := v.readBridgeLayout(ctx)
	if err != nil {
		return nil, err
	}
	for _, uplink := range w.uplinks(bridge, map[string]bool{integrationBridge: true}) {
		members := w[w.bridgeOf(uplink.Name)][uplink.Name]
		active, isSLB, err := v.readBond(ctx, uplink.Name, members)
		if err != nil {
			return nil, err
		}
		for _, i := range members {
			if i.kind != "" && i.kind != "system" {
				return nil, nil
			}
			if !i.down && len(i.mac) == 6 {
				found = append(found, UplinkInterface{
					Name: i.name, MAC: i.mac,
					IsBonded: len(members) > 1, IsInactive: active != "" && active != i.mac.String(), DropsOwnFrames: isSLB,
				})
			}
		}
	}
	return found, nil
}

// readBond returns the MAC address of a bond's active member. That is "" if it has no link, or the port is no bond.
func (v *Switch) readBond(ctx context.Context, port string, members []portInterface) (active string, isSLB bool, err error) {
	if len(members) < 2 {
		return "", false, nil
	}
	s, err := v.session(ctx)
	if err != nil {
		return "", false, err
	}
	rows, err := s.Select(ctx, ovs.PortTable, []string{"name", "bond_active_slave", "bond_mode"})
	if err != nil {
		return "", false, err
	}
	for _, row := range rows {
		if row["name"] != port {
			continue
		}
		isSLB = row["bond_mode"] == "balance-slb"
		mac, _ := row["bond_active_slave"].(string)
		if slices.ContainsFunc(members, func(i portInterface) bool { return !i.down && i.mac.String() == mac }) {
			active = mac
		}
	}
	return active, isSLB, nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import "context"

// UplinkMember is an interface of an uplink. Only a bond of Open vSwitch has several.
type UplinkMember struct {
	Name   string
	IsDown bool
	// BypassesKernel says that Open vSwitch uses the interface through DPDK or AF_XDP.
	BypassesKernel bool
}

// UplinkMembers returns all interfaces by which the node may reach a physical network, whatever their state.
func (v *Switch) UplinkMembers(ctx context.Context, physicalNetwork string) (found []UplinkMember, err error) {
	bridge, err := v.PhysicalBridge(ctx, physicalNetwork)
	if err != nil {
		return nil, err
	}
	w, err := v.readBridgeLayout(ctx)
	if err != nil {
		return nil, err
	}
	for _, uplink := range w.uplinks(bridge, map[string]bool{integrationBridge: true}) {
		for _, i := range w[w.bridgeOf(uplink.Name)][uplink.Name] {
			found = append(found, UplinkMember{Name: i.name, IsDown: i.down, BypassesKernel: i.kind != "" && i.kind != "system"})
		}
	}
	return found, nil
}

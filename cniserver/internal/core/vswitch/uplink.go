// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
	"github.com/vishvananda/netlink"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/nldump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ovsdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/models/ovs"
)

// Device is a port of a bridge, or a network device of the node.
type Device struct {
	Name string
	// MTU is the smallest MTU of the port's interfaces, or 0 if it is unknown.
	MTU int
	// Down says that no interface of the port has a link.
	Down bool
}

// portInterface holds the columns of an Interface row that describe its device.
type portInterface struct {
	name, kind string
	mac        net.HardwareAddr
	mtu        int
	down       bool
	options    map[string]string
}

// bridgeLayout maps each bridge to its ports, and each port to its interfaces.
type bridgeLayout map[string]map[string][]portInterface

// readBridgeLayout queries the database, because the daemon's copy leaves out columns that are seldom needed. It skips the
// interfaces that OVN has installed, which are nearly all of them, and never on the way out of the node.
func (v *Switch) readBridgeLayout(ctx context.Context) (bridgeLayout, error) {
	s, err := v.session(ctx)
	if err != nil {
		return nil, err
	}
	isNotInstalled := libovsdb.NewCondition("external_ids", libovsdb.ConditionExcludes, libovsdb.OvsMap{GoMap: map[any]any{idInstalled: "true"}})
	rows, err := s.Select(ctx, ovs.InterfaceTable, []string{"_uuid", "name", "mac_in_use", "type", "mtu", "link_state", "options"}, isNotInstalled)
	if err != nil {
		return nil, err
	}
	interfaces := map[string]portInterface{}
	for _, row := range rows {
		uuid, _ := row["_uuid"].(libovsdb.UUID)
		interfaces[uuid.GoUUID] = portInterfaceOf(row)
	}
	ports := map[string]*ovs.Port{}
	for _, port := range ovsdb.Select(s, ovs.PortTable, func(*ovs.Port) bool { return true }) {
		ports[port.UUID] = port
	}
	w := bridgeLayout{}
	for _, bridge := range ovsdb.Select(s, ovs.BridgeTable, func(*ovs.Bridge) bool { return true }) {
		w[bridge.Name] = map[string][]portInterface{}
		for _, uuid := range bridge.Ports {
			port := ports[uuid]
			if port == nil {
				continue // it was added after the ports were read
			}
			for _, member := range port.Interfaces {
				if i, known := interfaces[member]; known {
					w[bridge.Name][port.Name] = append(w[bridge.Name][port.Name], i)
				}
			}
		}
	}
	return w, nil
}

func portInterfaceOf(row libovsdb.Row) portInterface {
	kind, _ := row["type"].(string)
	mtu, _ := row["mtu"].(float64) // an empty set if it is unknown
	state, _ := row["link_state"].(string)
	i := portInterface{kind: kind, mtu: int(mtu), down: state != ovs.InterfaceLinkStateUp, options: map[string]string{}}
	i.name, _ = row["name"].(string)
	mac, _ := row["mac_in_use"].(string)
	i.mac, _ = net.ParseMAC(mac) // nil if it is unknown
	options, _ := row["options"].(libovsdb.OvsMap)
	for key, value := range options.GoMap {
		i.options[fmt.Sprint(key)] = fmt.Sprint(value)
	}
	return i
}

// Uplinks returns the ports by which a bridge reaches the physical network, ordered by name.
func (v *Switch) Uplinks(ctx context.Context, bridge string) ([]Device, error) {
	w, err := v.readBridgeLayout(ctx)
	if err != nil {
		return nil, err
	}
	return w.uplinks(bridge, map[string]bool{integrationBridge: true}), nil
}

// uplinks returns a bridge's ports that have a device. If it has none, it follows the patch ports to other bridges.
func (w bridgeLayout) uplinks(bridge string, visited map[string]bool) []Device {
	if visited[bridge] {
		return nil
	}
	visited[bridge] = true
	var found []Device
	var peers []string
	for name, members := range w[bridge] {
		switch members[0].kind {
		case "", "system", "dpdk", "afxdp", "afxdp-nonpmd":
			found = append(found, deviceOf(name, members))
		case "patch":
			peers = append(peers, members[0].options["peer"])
		}
	}
	if len(found) == 0 {
		for _, peer := range peers {
			found = append(found, w.uplinks(w.bridgeOf(peer), visited)...)
		}
	}
	slices.SortFunc(found, func(a, b Device) int { return strings.Compare(a.Name, b.Name) })
	return found
}

func (w bridgeLayout) bridgeOf(port string) string {
	for bridge, ports := range w {
		if ports[port] != nil {
			return bridge
		}
	}
	return ""
}

func deviceOf(name string, members []portInterface) Device {
	d := Device{Name: name, Down: true}
	for _, i := range members {
		d.Down = d.Down && i.down
		if i.mtu > 0 && (d.MTU == 0 || i.mtu < d.MTU) {
			d.MTU = i.mtu
		}
	}
	return d
}

// TunnelMTUBottleneck returns the device with the smallest MTU among those that carry OVN's tunnels, and the bytes that
// a tunnel adds to a pod's IP packet. The device is the zero Device if the node has no tunnel with a route to its other end.
func (v *Switch) TunnelMTUBottleneck(ctx context.Context) (least Device, overhead int, err error) {
	w, err := v.readBridgeLayout(ctx)
	if err != nil {
		return Device{}, 0, err
	}
	links, err := nldump.Retry(netlink.LinkList)
	if err != nil {
		return Device{}, 0, fmt.Errorf("list the node's devices: %w", err)
	}
	for _, members := range w[integrationBridge] {
		remote := net.ParseIP(members[0].options["remote_ip"])
		if remote == nil {
			continue
		}
		device, routed := w.mtuBottleneckTo(remote, links)
		added := tunnelOverhead(members[0].kind, remote)
		if routed && (least.MTU == 0 || device.MTU-added < least.MTU-overhead) {
			least, overhead = device, added
		}
	}
	return least, overhead, nil
}

// mtuBottleneckTo returns the device that limits the size of packets to an address.
func (w bridgeLayout) mtuBottleneckTo(remote net.IP, links []netlink.Link) (d Device, routed bool) {
	routes, err := netlink.RouteGet(remote)
	if err != nil || len(routes) == 0 {
		return Device{}, false
	}
	i := slices.IndexFunc(links, func(l netlink.Link) bool { return l.Attrs().Index == routes[0].LinkIndex })
	if i < 0 {
		return Device{}, false
	}
	d = Device{Name: links[i].Attrs().Name, MTU: links[i].Attrs().MTU}
	if mtu := routes[0].MTU; mtu > 0 && mtu < d.MTU {
		d = Device{Name: "the route through " + d.Name, MTU: mtu}
	}
	// The internal port of a bridge can have a larger MTU than the bridge's uplinks.
	uplinks := w.uplinks(w.bridgeOf(links[i].Attrs().Name), map[string]bool{integrationBridge: true})
	if len(uplinks) == 0 {
		return d, true
	}
	widest := slices.MaxFunc(uplinks, func(a, b Device) int { return a.MTU - b.MTU })
	if widest.MTU > 0 && widest.MTU <= d.MTU {
		return widest, true
	}
	return d, true
}

// tunnelOverhead returns the size of the outer IP and UDP headers, the tunnel's header and the inner Ethernet header.
func tunnelOverhead(kind string, remote net.IP) int {
	overhead := 20 + 8 + 8 + 14
	if kind == "geneve" {
		overhead += 8 // OVN's option with the logical ports
	}
	if remote.To4() == nil {
		overhead += 20
	}
	return overhead
}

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

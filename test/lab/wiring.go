// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
)

// A cable is a veth pair from a bridge of a node to the namespace of the physical network.
type cable struct {
	// bridge is the node's OVS bridge, and device is its port.
	bridge, device string
	// port is the other end, and master its Linux bridge; "" if an Open vSwitch takes it later.
	port, master string
	// noARP turns ARP off on the device. On the userspace datapath the kernel gets the device's frames too, and would
	// answer for the bridge's address with the device's MAC address. A peer that keeps this answer can't use the tunnel.
	noARP bool
}

// wiring says how a node is connected.
type wiring struct {
	// cables begins with the one that carries the tunnels.
	cables []cable
	// mapped says that the node has the physical network's bridge mapping.
	mapped bool
}

// wiringOf returns the wiring of a node. Without an overlay, its tunnels use the physical network.
func (l *Lab) wiringOf(node string, gateway bool) wiring {
	physical := cable{bridge: "br-ex", device: uplink, port: node}
	if l.Phys.VLAN == 0 {
		physical.master = l.Phys.Bridge
	}
	if l.Overlay == nil {
		return wiring{cables: []cable{physical}, mapped: true}
	}
	w := wiring{cables: []cable{{bridge: "br-underlay", device: "under0", port: UnderlayPort(node), master: underlayBridge, noARP: true}}, mapped: gateway}
	if gateway {
		w.cables = append(w.cables, physical)
	}
	return w
}

// plug makes one of the node's cables.
func (n *Node) plug(c cable) error {
	phys, err := n.lab.phys.links()
	if err != nil {
		return err
	}
	defer phys.Close()
	attrs := netlink.LinkAttrs{Name: c.port, Flags: net.FlagUp}
	if c.master != "" {
		bridge, err := phys.LinkByName(c.master)
		if err != nil {
			return fmt.Errorf("find %s: %w", c.master, err)
		}
		attrs.MasterIndex = bridge.Attrs().Index
	}
	veth := &netlink.Veth{
		LinkAttrs:     attrs,
		PeerName:      c.device,
		PeerNamespace: netlink.NsFd(n.ns.net.Fd()),
	}
	if err := phys.LinkAdd(veth); err != nil {
		return fmt.Errorf("add a veth to the physical network: %w", err)
	}
	inside, err := n.ns.links()
	if err != nil {
		return err
	}
	defer inside.Close()
	peer, err := inside.LinkByName(c.device)
	if err == nil && c.noARP {
		err = inside.LinkSetARPOff(peer)
	}
	if err == nil {
		err = inside.LinkSetUp(peer)
	}
	if err != nil {
		return fmt.Errorf("set %s up: %w", c.device, err)
	}
	return nil
}

// SetCable sets the far end of the node's cable to the physical network "up" or "down". In a Fabric, that is a port of its leaf.
func (n *Node) SetCable(ctx context.Context, state string) error {
	if f := n.lab.fabric; f != nil {
		return run(f.ns.command(ctx, "ip", "link", "set", n.LeafPort(), state))
	}
	return run(n.lab.InPhys(ctx, "ip", "link", "set", n.Name, state))
}

// Ports returns the devices in the physical network's namespace by which the node is attached.
func (n *Node) Ports() []string {
	var ports []string
	for _, c := range n.wiring.cables {
		ports = append(ports, c.port)
	}
	return ports
}

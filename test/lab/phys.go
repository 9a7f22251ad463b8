// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"

	"github.com/vishvananda/netlink"
)

// Phys is the site's physical network, in a network namespace of its own. It is a Linux bridge, or an
// Open vSwitch if there is a VLAN. Each node is attached to it by a device that has the node's name.
type Phys struct {
	// Network is its name in the nodes' bridge mappings.
	Network string
	// Bridge is the device with the gateway's address. The DHCP server listens on it.
	Bridge  string
	Subnet  netip.Prefix
	Gateway netip.Addr
	// VLAN is the only tag with which nodes reach Bridge. 0 means untagged frames.
	VLAN int
}

func newPhys(vlan int) Phys {
	p := Phys{Network: "physnet", Bridge: "br0", Subnet: netip.MustParsePrefix("10.1.192.0/24"), VLAN: vlan}
	p.Gateway = p.Host(1)
	return p
}

// Host returns the n-th address of the subnet.
func (p Phys) Host(n byte) netip.Addr {
	a := p.Subnet.Addr().As4()
	a[3] = n
	return netip.AddrFrom4(a)
}

// newPhysNetwork makes the namespace, and the Linux bridge unless there is a VLAN.
func (l *Lab) newPhysNetwork() error {
	ns, err := newNamespace()
	if err != nil {
		return err
	}
	l.phys = ns
	if l.Phys.VLAN != 0 {
		return nil
	}
	h, err := ns.links()
	if err != nil {
		return err
	}
	defer h.Close()
	// Without an address of its own a bridge takes the lowest of its ports, so a new port could change the gateway's.
	gateway := net.HardwareAddr{0x02, 0x67, 0x77, 0, 0, 1}
	if err := h.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: l.Phys.Bridge, HardwareAddr: gateway}}); err != nil {
		return fmt.Errorf("add %s: %w", l.Phys.Bridge, err)
	}
	return nil
}

// startPhys starts the physical network and its DHCP server. The nodes must have been attached.
func (l *Lab) startPhys(ctx context.Context) error {
	if l.Phys.VLAN != 0 {
		if err := l.startPhysSwitch(ctx); err != nil {
			return err
		}
	}
	if err := l.phys.addAddr(l.Phys.Bridge, netip.PrefixFrom(l.Phys.Gateway, l.Phys.Subnet.Bits())); err != nil {
		return err
	}
	if err := l.setTxOffload(ctx, l.phys, l.Phys.Bridge); err != nil {
		return err
	}
	if l.Overlay != nil {
		if err := l.Overlay.route(ctx); err != nil {
			return err
		}
	}
	return l.DHCP.Start(ctx)
}

// startPhysSwitch starts the switch of a network with a VLAN. The nodes' ports are trunks, and
// the bridge device is an access port. The switch is an Open vSwitch, since not every kernel's
// bridge supports VLANs.
func (l *Lab) startPhysSwitch(ctx context.Context) error {
	const bridge = "trunk"
	config := []string{
		"add-br", bridge, "--", "set", "Bridge", bridge, l.datapath.setting(),
		"--", "add-port", bridge, l.Phys.Bridge, fmt.Sprint("tag=", l.Phys.VLAN),
		"--", "set", "Interface", l.Phys.Bridge, "type=internal",
	}
	for _, n := range l.Nodes {
		if n.wiring.mapped {
			config = append(config, "--", "add-port", bridge, n.Name, "vlan_mode=trunk")
		}
	}
	return l.newVswitch(l.phys, l.physDir()).start(ctx, []string{bridge}, config...)
}

func (l *Lab) physDir() string { return filepath.Join(l.Dir, "phys") }

// addAddr gives a device its address and sets it up.
func (n *namespace) addAddr(device string, addr netip.Prefix) error {
	h, err := n.links()
	if err != nil {
		return err
	}
	defer h.Close()
	link, err := h.LinkByName(device)
	if err != nil {
		return fmt.Errorf("find %s: %w", device, err)
	}
	a, err := netlink.ParseAddr(addr.String())
	if err == nil {
		err = h.AddrAdd(link, a)
	}
	if err == nil {
		err = h.LinkSetUp(link)
	}
	if err != nil {
		return fmt.Errorf("set %s up with %v: %w", device, addr, err)
	}
	return nil
}

// setTxOffload gives a device the transmit checksum offload that TxOffload names.
func (l *Lab) setTxOffload(ctx context.Context, ns *namespace, device string) error {
	return run(ns.command(ctx, "ethtool", "-K", device, "tx", l.TxOffload()))
}

// InPhys returns a command that runs in the physical network's network namespace, at the root
// directory. It ends with ctx or with the lab.
func (l *Lab) InPhys(ctx context.Context, name string, args ...string) *exec.Cmd {
	return l.phys.command(ctx, name, args...)
}

// PhysNetns returns the path of the network namespace of the physical network.
func (l *Lab) PhysNetns() string { return l.phys.path() }

// JoinPhys connects a network namespace of AddNetns directly to the physical network, like a
// pod on a Linux bridge.
func (l *Lab) JoinPhys(ctx context.Context, netns, ifname string) error {
	port := "p" + fmt.Sprint(l.joined.Add(1))
	for _, args := range [][]string{
		{"link", "add", port, "type", "veth", "peer", "name", ifname, "netns", l.netnsName(netns)},
		{"link", "set", port, "master", l.Phys.Bridge},
		{"link", "set", port, "up"},
	} {
		if err := run(l.InPhys(ctx, "ip", args...)); err != nil {
			return fmt.Errorf("join %s to the physical network: %w", netns, err)
		}
	}
	return nil
}

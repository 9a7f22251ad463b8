// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Devices in the namespace of the physical network.
const (
	underlayBridge = "underlay"
	// overlayServer is the gateway's device towards the DHCP server. It also names the server's namespace and directory.
	overlayServer = "server1"
)

// An Overlay is what a site provides for a layer2 network. The logical switch and router are not part of it.
//
//	node2 ── underlay ── node1 ── physical network ── gateway ── DHCP server
//	                       10.1.192.50          10.1.192.1       10.2.0.2
//
// The nodes' tunnels use a network of their own with an MTU of 1500. Only the gateway nodes are on the physical network.
type Overlay struct {
	// Subnet is the overlay's, and Router is the address of its logical router. The server's scope has the pool
	// .100 to .200, the router, and classless routes through it: the default route, and one to the physical network.
	Subnet netip.Prefix
	Router netip.Addr
	// MTU is the default of a layer2 network. Guests and pings use it.
	MTU int
	// Uplink is the logical router's address on the physical network. The gateway routes Subnet to it.
	Uplink netip.Prefix
	// Layer3 covers the NodeSubnet of each node, for which the server has a scope too. The gateway routes it to Layer3Uplink.
	// Both are invalid without Options.Layer3.
	Layer3, Layer3Uplink netip.Prefix
	// Server is the address of the DHCP server's machine, whose device is eth0.
	Server netip.Addr
	// Gateways are the nodes that have the uplink and a bridge mapping.
	Gateways []*Node
	// LocalDHCP is a server like Lab.DHCP on the physical network, for localnet networks. It doesn't run until its Start.
	LocalDHCP *DHCPServer

	lab *Lab
}

// Host returns the n-th address of the overlay's subnet.
func (o *Overlay) Host(n byte) netip.Addr { return Phys{Subnet: o.Subnet}.Host(n) }

// NodeSubnet returns the subnet of the i-th node on a layer3 network.
func NodeSubnet(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 60, byte(i + 1), 0}), 24)
}

// addLayer3 returns the server's arguments for the scopes of the nodes, which are like that of Subnet.
func (o *Overlay) addLayer3(options Options) (args []string) {
	site := o.lab.Phys
	o.Layer3 = netip.MustParsePrefix("10.60.0.0/16")
	o.Layer3Uplink = netip.PrefixFrom(site.Host(51), site.Subnet.Bits())
	for i := range max(options.Nodes, 1) {
		host := Phys{Subnet: NodeSubnet(i)}.Host
		args = append(args,
			fmt.Sprintf("--dhcp-range=set:scope%d,%v,%v,255.255.255.0,%.0f", i, host(100), host(200), options.LeaseTime.Seconds()),
			fmt.Sprintf("--dhcp-option=tag:scope%d,option:router,%v", i, host(1)),
			fmt.Sprintf("--dhcp-option-force=tag:scope%d,option:classless-static-route,0.0.0.0/0,%[2]v,%[3]v,%[2]v", i, host(1), site.Subnet))
	}
	return args
}

// newOverlay makes the underlay, and replaces Lab.DHCP by a server for the overlay.
func (l *Lab) newOverlay(ctx context.Context, options Options) error {
	o := &Overlay{
		Subnet:    netip.MustParsePrefix("10.50.0.0/24"),
		Router:    netip.MustParseAddr("10.50.0.1"),
		MTU:       1400,
		Uplink:    netip.PrefixFrom(l.Phys.Host(50), l.Phys.Subnet.Bits()),
		Server:    netip.MustParseAddr("10.2.0.2"),
		LocalDHCP: l.DHCP,
		lab:       l,
	}
	l.Overlay = o
	if err := os.Mkdir(o.serverDir(), 0o755); err != nil {
		return err
	}
	scope := []string{
		fmt.Sprintf("--dhcp-range=%v,%v,255.255.255.0,%.0f", o.Host(100), o.Host(200), options.LeaseTime.Seconds()),
		fmt.Sprintf("--dhcp-option=option:router,%v", o.Router),
		fmt.Sprintf("--dhcp-option-force=option:classless-static-route,0.0.0.0/0,%[1]v,%[2]v,%[1]v", o.Router, l.Phys.Subnet),
	}
	if options.Layer3 {
		scope = append(scope, o.addLayer3(options)...)
	}
	l.DHCP = l.newDnsmasq(o.serverDir(), serverDevice, append(scope, options.DNSMasqArgs...))
	l.DHCP.command = o.InServer
	return run(l.InPhys(ctx, "ip", "link", "add", underlayBridge, "up", "type", "bridge"))
}

func (o *Overlay) serverDir() string { return filepath.Join(o.lab.Dir, overlayServer) }

// InServer returns a command that runs on the DHCP server's machine. It ends with ctx or with the lab.
func (o *Overlay) InServer(ctx context.Context, name string, args ...string) *exec.Cmd {
	return o.lab.InNetns(ctx, overlayServer, name, args...)
}

// route makes the server's machine, and has the gateway route between it and the overlay.
func (o *Overlay) route(ctx context.Context) error {
	l := o.lab
	if _, err := l.AddNetns(overlayServer); err != nil {
		return err
	}
	gateway := o.Server.Prev()
	for _, cmd := range []*exec.Cmd{
		l.InPhys(ctx, "ip", "link", "add", overlayServer, "up", "type", "veth", "peer", "name", serverDevice, "netns", l.netnsName(overlayServer)),
		l.InPhys(ctx, "ip", "addr", "add", netip.PrefixFrom(gateway, 24).String(), "dev", overlayServer),
		l.InPhys(ctx, "ip", "route", "add", o.Subnet.String(), "via", o.Uplink.Addr().String()),
		l.InPhys(ctx, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"),
		o.InServer(ctx, "ip", "addr", "add", netip.PrefixFrom(o.Server, 24).String(), "dev", serverDevice),
		o.InServer(ctx, "ip", "link", "set", serverDevice, "up"),
		o.InServer(ctx, "ip", "route", "add", "default", "via", gateway.String()),
		o.InServer(ctx, "ethtool", "-K", serverDevice, "tx", l.TxOffload()),
	} {
		if err := run(cmd); err != nil {
			return fmt.Errorf("route to the DHCP server: %w", err)
		}
	}
	if !o.Layer3.IsValid() {
		return nil
	}
	return run(l.InPhys(ctx, "ip", "route", "add", o.Layer3.String(), "via", o.Layer3Uplink.Addr().String()))
}

// GatewayNames returns the names of the gateway nodes.
func (o *Overlay) GatewayNames() []string {
	var names []string
	for _, n := range o.Gateways {
		names = append(names, n.Name)
	}
	return names
}

// UnderlayPort returns the device in the physical network's namespace by which a node is attached to the underlay.
func UnderlayPort(node string) string { return underlayBridge + strings.TrimPrefix(node, "node") }

// mtu returns the MTU of the network that pods and guests are on.
func (l *Lab) mtu() int {
	if l.Overlay == nil {
		return 1500
	}
	return l.Overlay.MTU
}

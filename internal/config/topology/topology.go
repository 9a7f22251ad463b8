// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package topology says of which parts of OVN a network consists, for the controller, the node daemon and trace.
//
//	localnet   pods ── switch ── localnet port ── site
//	layer2     pods ── switch ── router ── uplink switch ── localnet port ── site
//
// On localnet every node has the physical network. On layer2 the switch spans the nodes by tunnels, the router relays
// DHCP, and only the gateway nodes have the physical network. With a zone on each node, each zone has its own switch, a transit
// switch joins them, and only the zone of the active gateway node has the router.
package topology

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"net"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Topology has the names that every network has.
type Topology struct {
	// Name is as in a NAD.
	Name string
	// Switch has the ports of the pods.
	Switch string
	// SitePort is the port of Switch behind which the site and its DHCP server are.
	SitePort string
	// ZonesPort is the port of Switch behind which the other zones are; "" unless it is another than SitePort.
	ZonesPort string
}

// Of returns the topology of a network. Stored data names no topology for localnet, so name may be empty.
func Of(name, network string) Topology {
	if name == podnet.TopologyLayer2 {
		names := Layer2(network)
		return Topology{Name: name, Switch: names.Switch(), SitePort: names.SwitchToRouter()}
	}
	return Topology{Name: podnet.TopologyLocalnet, Switch: podnet.SwitchName(network), SitePort: podnet.LocalnetPortName(network)}
}

// Layer2 is the name of a layer2 network. The names and MAC addresses that follow from it are stored data.
type Layer2 string

func (l Layer2) name(part string) string { return podnet.Prefix(string(l)) + "ovn_layer2_" + part }

// Switch returns the name of the Logical_Switch of the pods. It is not OVN-Kubernetes' name for a layer2 switch, so
// that neither program takes the other's for its own.
func (l Layer2) Switch() string { return l.name("dhcp_switch") }

// Uplink returns the name of the Logical_Switch between the router and the physical network.
func (l Layer2) Uplink() string { return l.name("uplink") }

// Router returns the name of the Logical_Router, and of its DHCP_Relay and Copp.
func (l Layer2) Router() string { return l.name("router") }

// RouterToSwitch returns the name of the Logical_Router_Port that is the pods' gateway.
func (l Layer2) RouterToSwitch() string { return l.name("router_to_switch") }

// SwitchToRouter returns the name of the peer of RouterToSwitch.
func (l Layer2) SwitchToRouter() string { return l.name("switch_to_router") }

// RouterToUplink returns the name of the Logical_Router_Port that is on one of the gateway nodes.
func (l Layer2) RouterToUplink() string { return l.name("router_to_uplink") }

// UplinkToRouter returns the name of the peer of RouterToUplink.
func (l Layer2) UplinkToRouter() string { return l.name("uplink_to_router") }

// LocalnetPort returns the name of the port that joins Uplink to the physical network.
//
// It lacks the suffix _ovn_localnet_port, by which OVN-Kubernetes lets a node reach addresses of its own subnet behind a patch port.
// Only the router's uplink address can be one, and a new name would interrupt all traffic while OVN replaces the patch port.
func (l Layer2) LocalnetPort() string { return l.name("uplink_to_site") }

// NodePort returns the name of the Logical_Switch_Port by which a node's daemon speaks on the network without a pod.
func (l Layer2) NodePort(node string) string { return l.name("node_" + node) }

// NodePortMAC returns the only MAC address that may send at NodePort.
func (l Layer2) NodePortMAC(node string) net.HardwareAddr {
	return podnet.DeriveMAC("node port", "", node, string(l))
}

// Transit returns the name of the Logical_Switch that joins the zones.
func (l Layer2) Transit() string { return l.name("zones") }

// SwitchToTransit returns the name of the port of Switch behind which the other zones are.
func (l Layer2) SwitchToTransit() string { return l.name("switch_to_zones") }

// TransitPort returns the name of a node's port on Transit. In the node's own zone, it is the peer of SwitchToTransit.
func (l Layer2) TransitPort(node string) string { return l.name("zone_" + node) }

// TunnelKey returns the tunnel key of Transit. configured is the value of ipam.relay.tunnelKey.
func (l Layer2) TunnelKey(configured int) int {
	sum := sha256.Sum256([]byte(l))
	derived := podnet.MinTunnelKey + binary.BigEndian.Uint64(sum[:])%(podnet.MaxTunnelKey-podnet.MinTunnelKey+1)
	return cmp.Or(configured, int(derived))
}

// Router has the addresses of a layer2 network's router.
type Router struct {
	// Gateway is its address on the network, the first of the subnet. The server knows the scope by it (giaddr).
	Gateway netip.Prefix
	// Uplink is its address on the physical network, where NextHop is its own gateway.
	Uplink  netip.Prefix
	NextHop netip.Addr
	// Server is where it relays DHCP to.
	Server netip.Addr
}

// RouterOf returns the router of a valid configuration. ok is false if the network has none.
func RouterOf(conf *podnet.NetConf) (r Router, ok bool) {
	relay := conf.DHCP.Relay
	if relay == nil {
		return Router{}, false
	}
	subnet, _ := netip.ParsePrefix(strings.TrimSpace(conf.Subnets))
	r.Gateway = netip.PrefixFrom(subnet.Addr().Next(), subnet.Bits())
	r.Uplink, _ = netip.ParsePrefix(relay.Address)
	r.NextHop, _ = netip.ParseAddr(relay.NextHop)
	r.Server, _ = netip.ParseAddr(string(relay.Server))
	return r, true
}

// Subnet returns the subnet of the pods.
func (r Router) Subnet() netip.Prefix { return r.Gateway.Masked() }

// FirstHop returns the station on the uplink to which the router sends what is for the server.
func (r Router) FirstHop() netip.Addr {
	if r.Uplink.Contains(r.Server) {
		return r.Server
	}
	return r.NextHop
}

// GatewayMAC returns the router's MAC address on the network.
func (r Router) GatewayMAC() net.HardwareAddr { return macOf(r.Gateway.Addr()) }

// UplinkMAC returns the router's MAC address on the physical network.
func (r Router) UplinkMAC() net.HardwareAddr { return macOf(r.Uplink.Addr()) }

// UplinkMACOn takes the place of UplinkMAC for a router in a node's zone, if another zone may still have the router too.
func (r Router) UplinkMACOn(node string) net.HardwareAddr {
	sum := sha256.Sum256([]byte(r.Uplink.Addr().String() + "/" + node))
	return append(net.HardwareAddr{0x0a, 0x59}, sum[:4]...)
}

// MayBeRouterMAC reports whether a MAC address in lower case begins like those of routers.
func MayBeRouterMAC(mac string) bool {
	return strings.HasPrefix(mac, "0a:58:") || strings.HasPrefix(mac, "0a:59:")
}

// macOf makes a MAC address of an IPv4 address, as OVN-Kubernetes does. It is as unique in a site as that is.
func macOf(a netip.Addr) net.HardwareAddr {
	return append(net.HardwareAddr{0x0a, 0x58}, a.AsSlice()...)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package topology says of which parts of OVN a network consists, for the controller, the node daemon and trace.
//
//	localnet   pods ── switch ── localnet port ── site
//	layer2     pods ── switch ── router ── uplink switch ── localnet port ── site
//	layer3     pods ── switch ── router ── transit switch ── router ── uplink switch ── localnet port ── site
//
// On localnet every node has the physical network. On layer2 the switch spans the nodes by tunnels, the router relays
// DHCP, and only the gateway nodes have the physical network. With a zone on each node, each zone has its own switch, a transit
// switch joins them, and only the zone of the active gateway node has the router. On layer3 each node has a zone, a subnet and a
// router, and the transit switch joins the routers.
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
	if name == podnet.TopologyLayer2 || name == podnet.TopologyLayer3 {
		names := OverlayOf(name, network)
		return Topology{Name: name, Switch: names.Switch(), SitePort: names.SwitchToRouter()}
	}
	return Topology{Name: podnet.TopologyLocalnet, Switch: podnet.SwitchName(network), SitePort: podnet.LocalnetPortName(network)}
}

// Overlay names the rows of a layer2 or layer3 network. These names and MAC addresses are stored data.
type Overlay struct{ topology, network string }

// OverlayOf returns the names of a layer2 or layer3 network.
func OverlayOf(topology, network string) Overlay { return Overlay{topology, network} }

// Layer2 returns the names of a layer2 network.
func Layer2(network string) Overlay { return OverlayOf(podnet.TopologyLayer2, network) }

func (l Overlay) name(part string) string {
	return podnet.Prefix(l.network) + "ovn_" + l.topology + "_" + part
}

// Switch returns the name of the Logical_Switch of the pods. It is not OVN-Kubernetes' name for such a switch, so
// that neither program takes the other's for its own.
func (l Overlay) Switch() string { return l.name("dhcp_switch") }

// Uplink returns the name of the Logical_Switch between the router and the physical network.
func (l Overlay) Uplink() string { return l.name("uplink") }

// Router returns the name of the Logical_Router, and of its DHCP_Relay and Copp.
func (l Overlay) Router() string { return l.name("router") }

// RouterToSwitch returns the name of the Logical_Router_Port that is the pods' gateway.
func (l Overlay) RouterToSwitch() string { return l.name("router_to_switch") }

// SwitchToRouter returns the name of the peer of RouterToSwitch.
func (l Overlay) SwitchToRouter() string { return l.name("switch_to_router") }

// RouterToUplink returns the name of the Logical_Router_Port that is on one of the gateway nodes.
func (l Overlay) RouterToUplink() string { return l.name("router_to_uplink") }

// UplinkToRouter returns the name of the peer of RouterToUplink.
func (l Overlay) UplinkToRouter() string { return l.name("uplink_to_router") }

// LocalnetPort returns the name of the port that joins Uplink to the physical network.
//
// It lacks the suffix _ovn_localnet_port, by which OVN-Kubernetes lets a node reach addresses of its own subnet behind a patch port.
// Only the router's uplink address can be one, and a new name would interrupt all traffic while OVN replaces the patch port.
func (l Overlay) LocalnetPort() string { return l.name("uplink_to_site") }

// IsUplinkPatchPort reports whether ovn-controller has made a port of a physical bridge for the LocalnetPort of any overlay.
func IsUplinkPatchPort(name string) bool {
	const suffix = "_uplink_to_site-to-br-int"
	return strings.HasSuffix(name, "ovn_layer2"+suffix) || strings.HasSuffix(name, "ovn_layer3"+suffix)
}

// NodePort returns the name of the Logical_Switch_Port by which a node's daemon speaks on the network without a pod.
func (l Overlay) NodePort(node string) string { return l.name("node_" + node) }

// NodePortMAC returns the only MAC address that may send at NodePort.
func (l Overlay) NodePortMAC(node string) net.HardwareAddr {
	return podnet.DeriveMAC("node port", "", node, l.network)
}

// Transit returns the name of the Logical_Switch that joins the zones.
func (l Overlay) Transit() string { return l.name("zones") }

// SwitchToTransit returns the name of the port of Switch behind which the other zones are.
func (l Overlay) SwitchToTransit() string { return l.name("switch_to_zones") }

// ZonesPort returns Topology.ZonesPort for a network with a transit switch. On layer3, the other zones are behind the router.
func (l Overlay) ZonesPort() string {
	if l.topology == podnet.TopologyLayer3 {
		return ""
	}
	return l.SwitchToTransit()
}

// RouterToTransit returns the name of the Logical_Router_Port that takes the place of SwitchToTransit on layer3.
func (l Overlay) RouterToTransit() string { return l.name("router_to_zones") }

// TransitPort returns the name of a node's port on Transit. In the node's own zone, it is the peer of SwitchToTransit or RouterToTransit.
func (l Overlay) TransitPort(node string) string { return l.name("zone_" + node) }

// TunnelKey returns the tunnel key of Transit. configured is the value of ipam.relay.tunnelKey.
func (l Overlay) TunnelKey(configured int) int {
	sum := sha256.Sum256([]byte(l.network))
	derived := podnet.MinTunnelKey + binary.BigEndian.Uint64(sum[:])%(podnet.MaxTunnelKey-podnet.MinTunnelKey+1)
	return cmp.Or(configured, int(derived))
}

// TransitAddress returns the address of a node's router on the transit switch of a layer3 network. It is link-local, so that
// it can't be one that the site uses.
func TransitAddress(nodeID int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{169, 254, byte(nodeID >> 8), byte(nodeID)}), 16)
}

// NodeSubnet returns the subnet of a node's pods on an overlay with a valid configuration, or the zero Prefix if it has none.
func NodeSubnet(conf *podnet.NetConf, node string) netip.Prefix {
	if conf.Topology == podnet.TopologyLayer3 {
		subnet, _ := conf.NodeSubnet(node)
		return subnet
	}
	return parsePrefix(conf.Subnets)
}

// WithNodeSubnets returns a copy of a layer3 network's configuration in which only these nodes have subnets.
func WithNodeSubnets(conf *podnet.NetConf, byNode map[string]netip.Prefix) *podnet.NetConf {
	changed, relay := *conf, *conf.DHCP.Relay
	changed.DHCP.Relay = &relay
	relay.NodeSubnets = map[string]string{}
	for node, subnet := range byNode {
		relay.NodeSubnets[node] = subnet.String()
	}
	return &changed
}

func parsePrefix(text string) netip.Prefix {
	prefix, _ := netip.ParsePrefix(strings.TrimSpace(text))
	return prefix
}

// Router has the addresses of an overlay's router.
type Router struct {
	// Gateway is its address on the network, the first of the subnet. The server knows the scope by it (giaddr). On layer3, it is
	// the zero Prefix for a node without a subnet.
	Gateway netip.Prefix
	// Layer3 covers the subnets of all nodes of a layer3 network. It is the zero Prefix on layer2.
	Layer3 netip.Prefix `json:",omitzero"`
	// Uplink is its address on the physical network, where NextHop is its own gateway.
	Uplink  netip.Prefix
	NextHop netip.Addr
	// Server is where it relays DHCP to.
	Server netip.Addr
}

// RouterOf returns the router of a node's pods in a valid configuration. ok is false if the network has none. Only the Gateway
// of a layer3 network depends on the node, so other callers may pass "".
func RouterOf(conf *podnet.NetConf, node string) (r Router, ok bool) {
	relay := conf.DHCP.Relay
	if relay == nil {
		return Router{}, false
	}
	r.Gateway = GatewayIn(NodeSubnet(conf, node))
	if conf.Topology == podnet.TopologyLayer3 {
		r.Layer3 = parsePrefix(conf.Subnets)
	}
	r.Uplink, _ = netip.ParsePrefix(relay.Address)
	r.NextHop, _ = netip.ParseAddr(relay.NextHop)
	r.Server, _ = netip.ParseAddr(string(relay.Server))
	return r, true
}

// GatewayIn returns the address of the router in a subnet of pods, or the zero Prefix for the zero Prefix.
func GatewayIn(subnet netip.Prefix) netip.Prefix {
	if !subnet.IsValid() {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(subnet.Addr().Next(), subnet.Bits())
}

// Subnet returns the subnet of the pods.
func (r Router) Subnet() netip.Prefix { return r.Gateway.Masked() }

// Routed returns the prefix that the site must route to Uplink.
func (r Router) Routed() netip.Prefix { return cmp.Or(r.Layer3, r.Subnet()) }

// FirstHop returns the station on the uplink to which the router sends what is for the server.
func (r Router) FirstHop() netip.Addr {
	if r.Uplink.Contains(r.Server) {
		return r.Server
	}
	return r.NextHop
}

// GatewayMAC returns the router's MAC address on the network.
func (r Router) GatewayMAC() net.HardwareAddr { return MACOf(r.Gateway.Addr()) }

// UplinkMAC returns the router's MAC address on the physical network.
func (r Router) UplinkMAC() net.HardwareAddr { return MACOf(r.Uplink.Addr()) }

// UplinkMACOn takes the place of UplinkMAC for a router in a node's zone, if another zone may still have the router too.
func (r Router) UplinkMACOn(node string) net.HardwareAddr {
	sum := sha256.Sum256([]byte(r.Uplink.Addr().String() + "/" + node))
	return append(net.HardwareAddr{0x0a, 0x59}, sum[:4]...)
}

// RouterMACs returns the range in which MACOf and UplinkMACOn make MAC addresses.
func RouterMACs() (first, last net.HardwareAddr) {
	return net.HardwareAddr{0x0a, 0x58, 0, 0, 0, 0}, net.HardwareAddr{0x0a, 0x59, 0xff, 0xff, 0xff, 0xff}
}

// MayBeRouterMAC reports whether a MAC address in lower case is among RouterMACs.
func MayBeRouterMAC(mac string) bool {
	first, last := RouterMACs()
	return first.String() <= mac && mac <= last.String()
}

// LearnerMAC returns the MAC address of the router that learns guests' addresses from ARP on a network. That router sends nothing.
func LearnerMAC(network string) net.HardwareAddr { return podnet.DeriveMAC("learner", "", "", network) }

// MACOf makes a MAC address of an IPv4 address, as OVN-Kubernetes does. It is as unique in a site as that is.
func MACOf(a netip.Addr) net.HardwareAddr {
	return append(net.HardwareAddr{0x0a, 0x58}, a.AsSlice()...)
}

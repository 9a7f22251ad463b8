// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracerow"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NoPod is the Pod of a Question about a whole network. No pod has this name. So a daemon that doesn't know the field
// Network answers as for a pod that has not started: with the bridge mapping, the ports and the DHCP servers.
const NoPod = "(none)"

// NetworkQuestion makes a Question one about a whole network. On a gateway node of a layer2 network, the Question has
// the uplink's PhysicalNetwork and VLAN besides its Overlay.
type NetworkQuestion struct {
	// Name is the network's name.
	Name string `json:"name"`
	// NoNodePort says that the node has no port on a layer2 network, and so can't look for its DHCP server.
	NoNodePort bool `json:"noNodePort,omitempty"`
	// Client numbers the DHCP client that the node poses as. Nodes that ask at the same time have different numbers.
	Client int `json:"client,omitempty"`
	// Offered is the address that a server has offered to another node. The node asks for the same one.
	Offered netip.Addr `json:"offered,omitzero"`
	// Neighbor is a host on the VLAN. The node sends it an ARP probe unless a DHCP server has answered on the VLAN.
	Neighbor netip.Addr `json:"neighbor,omitzero"`
	// OfferedGateway is the gateway that a server has named to another node.
	OfferedGateway netip.Addr `json:"offeredGateway,omitzero"`
	// OtherVLANs makes the node fill in Node.Elsewhere if no DHCP server answers.
	OtherVLANs bool `json:"otherVLANs,omitempty"`
	// MTU is the network's. The node tests the way to the site unless it is 0.
	MTU int `json:"mtu,omitempty"`
}

// NodeNetwork is the part of a node's answer that only a NetworkQuestion asks for.
type NodeNetwork struct {
	// Uplinks are the ports by which the mapped bridge reaches the physical network.
	Uplinks []Device `json:"uplinks,omitempty"`
	// Tunnel is the device that carries the tunnels, nil if there are none. They add TunnelOverhead bytes to a packet.
	Tunnel         *Device `json:"tunnel,omitempty"`
	TunnelOverhead int     `json:"tunnelOverhead,omitempty"`
	// UplinkError and TunnelError say why these are unknown.
	UplinkError string `json:"uplinkError,omitempty"`
	TunnelError string `json:"tunnelError,omitempty"`
	// Neighbors are the hosts that have answered on the VLAN: the question's Neighbor, or on a network without IPv4
	// the routers and a DHCPv6 server. NeighborError says why none could be asked.
	Neighbors     []netip.Addr `json:"neighbors,omitempty"`
	NeighborError string       `json:"neighborError,omitempty"`
	// HasLeases says that a pod or VM on the node has a lease on the network.
	HasLeases bool `json:"hasLeases,omitempty"`
	// Unleased counts the workloads on the node and segment that need a lease, and get none.
	Unleased int `json:"unleased,omitempty"`
}

// Device is a network device of a node, or a bond of devices.
type Device struct {
	Name string `json:"name"`
	// MTU is 0 if it is unknown.
	MTU  int  `json:"mtu,omitempty"`
	Down bool `json:"down,omitempty"`
}

// ControllerNetwork is the part of the controller's answer that only a NetworkQuestion asks for.
type ControllerNetwork struct {
	// NodePorts are the nodes that have a port of their own on a layer2 network.
	NodePorts []string `json:"nodePorts,omitempty"`
	// WorkloadNodes are the nodes on which a pod or VM is attached to the network. Older controllers leave them out.
	WorkloadNodes []string `json:"workloadNodes,omitempty"`
	// Static says that the network has ranges for static addresses. Gateway is the IPv4 gateway of one of them.
	Static  bool       `json:"static,omitempty"`
	Gateway netip.Addr `json:"gateway,omitzero"`
}

// The methods below are the parts of a diagnosis that need no pod.

// ChangeNetwork returns the remedy for a wrong key of the network's configuration; setting is "" if the key is unknown.
func (e Evidence) ChangeNetwork(setting string) string {
	return (&attachment{Evidence: &e}).changeNetwork(setting)
}

// At runs one row of Diagnose's table, if that needs no pod. node is the name that the daemon should have.
func (e Evidence) At(placeName, node string) tracerow.Finding { return e.at(placeName, node).Row() }

func (e Evidence) at(placeName, node string) Result {
	a := &attachment{Evidence: &e, layout: localnet{}, node: node}
	a.conf = nadconfig.Read(podnet.NADName(e.NADKey), e.NADConfig, e.PluginType).Conf
	for _, p := range places(a.layout) {
		if p.name == placeName && slices.Contains(placesWithoutPod, placeName) {
			f := p.look(a)
			f.Place = p.name
			return f
		}
	}
	return unknown("not checked: %q is no check of a whole network", placeName)
}

// GatewayNodes checks that a gateway node has the uplink of a layer2 network. Other networks pass.
func (e Evidence) GatewayNodes() tracerow.Finding { return e.gatewayNodes().Row() }

func (e Evidence) gatewayNodes() Result {
	l, isLayer2 := layoutOf(&e).(layer2)
	if !isLayer2 {
		return ok("the network needs none")
	}
	return l.lookAtGatewayNode(&attachment{Evidence: &e})
}

// OfferMismatch says how a server's offer contradicts the subnet or router of a layer2 network; "" if it doesn't.
func (e Evidence) OfferMismatch(s Server) string {
	l, isLayer2 := layoutOf(&e).(layer2)
	if !isLayer2 {
		return ""
	}
	return l.mismatch(s.Offer, s.Gateway)
}

// Finding compares the number of ports with the limit.
func (u PortUsage) Finding() tracerow.Finding {
	return lookAtPortLimit(&attachment{Evidence: &Evidence{Node: &Node{Ports: &u}}}).Row()
}

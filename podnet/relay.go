// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// defaultOverlayMTU is the MTU of a layer2 or layer3 network whose configuration has none. It leaves room for the tunnel.
const defaultOverlayMTU = 1400

// maxSubnetBits leaves room for the router and one more host.
const maxSubnetBits = 30

// The range of Relay.TunnelKey. OVN-Kubernetes and ovn-ic allocate above it, and ovn-northd counts up from 1.
const (
	MinTunnelKey = 1 << 23
	MaxTunnelKey = 1<<24 - 1<<16 - 1
)

// Relay says how the router of a layer2 or layer3 network reaches the site and its DHCP server.
type Relay struct {
	// Server is the IPv4 address of the DHCP server.
	Server RelayServer `json:"server"`
	// Address is the router's own on the uplink, with the prefix length of that network.
	Address string `json:"address"`
	// NextHop is the site's gateway on the uplink.
	NextHop string `json:"nextHop"`
	// Nodes have the uplink. The first one that works carries the traffic.
	Nodes []string `json:"nodes"`
	// TunnelKey identifies the network in the tunnels between zones. If it is 0, it is derived from the network's name.
	TunnelKey int `json:"tunnelKey,omitempty"`
	// NodeSubnets maps the names of nodes to their parts of a layer3 network's subnets. Each part is a scope on the server.
	NodeSubnets map[string]string `json:"nodeSubnets,omitempty"`
}

// RelayServer is the value of ipam.relay.server.
type RelayServer string

// UnmarshalJSON accepts any value, so that validation can name the field, and say for a list why there must be only one server.
func (s *RelayServer) UnmarshalJSON(text []byte) error {
	var list []string
	if json.Unmarshal(text, &list) == nil {
		*s = RelayServer(strings.Join(list, ","))
	} else if json.Unmarshal(text, (*string)(s)) != nil {
		*s = RelayServer(text)
	}
	return nil
}

// defaultMTU returns the MTU of a topology's networks.
func defaultMTU(topology string) int {
	if topology == TopologyLayer2 || topology == TopologyLayer3 {
		return defaultOverlayMTU
	}
	return DefaultMTU
}

// validateTopology checks the fields whose rules depend on the topology.
func (c *NetConf) validateTopology() field.ErrorList {
	path := field.NewPath("topology")
	switch c.Topology {
	case TopologyLocalnet:
		return c.validateLocalnet()
	case TopologyLayer2, TopologyLayer3:
		return c.validateOverlay()
	}
	return field.ErrorList{field.Invalid(path, c.Topology, "ipam.type dhcp is for topology localnet, layer2 or layer3")}
}

func (c *NetConf) validateLocalnet() (errs field.ErrorList) {
	if c.Subnets != "" {
		errs = append(errs, field.Invalid(field.NewPath("subnets"), c.Subnets, whyNoSubnets))
	}
	if c.DHCP.Relay != nil {
		errs = append(errs, field.Forbidden(field.NewPath("ipam", "relay"), "is for topology layer2 or layer3: on localnet, pods reach the server or your own DHCP relay by broadcast"))
	}
	return errs
}

// missingSubnets says for each topology what the field subnets must hold.
var missingSubnets = map[string]string{
	TopologyLayer2: `topology layer2 needs the subnet of the server's scope beside "topology", such as "subnets": "10.50.0.0/24"`,
	TopologyLayer3: `topology layer3 needs a prefix that covers the subnets of all nodes beside "topology", such as "subnets": "10.50.0.0/16"`,
}

func (c *NetConf) validateOverlay() (errs field.ErrorList) {
	const onlyIPv4 = "OVN relays only DHCPv4"
	ipam := field.NewPath("ipam")
	if c.DHCP.Relay == nil {
		errs = append(errs, field.Required(ipam.Child("relay"), "topology "+c.Topology+" needs a relay with server, address, nextHop and nodes; a VLAN that all nodes have is topology localnet"))
	}
	subnet, err := parseSubnet(c.Subnets)
	if c.Subnets == "" {
		errs = append(errs, field.Required(field.NewPath("subnets"), missingSubnets[c.Topology]))
	} else if err != nil {
		errs = append(errs, field.Invalid(field.NewPath("subnets"), c.Subnets, err.Error()))
	}
	if c.DHCP.HasIPv6() {
		errs = append(errs, field.Invalid(ipam.Child("ipv6"), c.DHCP.IPv6, "must be off on topology "+c.Topology+": "+onlyIPv4))
	}
	if c.DHCP.IPv6Only() {
		errs = append(errs, field.Invalid(ipam.Child("ipv4"), c.DHCP.IPv4, "must be dhcp on topology "+c.Topology+": "+onlyIPv4))
	}
	if c.DHCP.StaticOnly() {
		errs = append(errs, field.Invalid(ipam.Child("ipv4"), c.DHCP.IPv4, "must be dhcp on topology "+c.Topology+", whose router always relays to a DHCP server"))
	}
	if c.DHCP.Answer != "" {
		errs = append(errs, field.Invalid(ipam.Child("answer"), c.DHCP.Answer, "is for topology localnet: on "+c.Topology+", the server's replies to the node would be routed to the guest"))
	}
	if c.DHCP.Relay == nil {
		return errs
	}
	errs = append(errs, validateNodeSubnets(ipam.Child("relay", "nodeSubnets"), c.Topology, c.DHCP.Relay.NodeSubnets)...)
	return append(errs, c.DHCP.Relay.validate(ipam.Child("relay"), subnet)...)
}

// parseSubnet parses the field subnets, or the subnet of a node.
func parseSubnet(text string) (netip.Prefix, error) {
	subnet, err := netip.ParsePrefix(strings.TrimSpace(text))
	switch {
	case strings.Contains(text, ":"):
		return netip.Prefix{}, errors.New("must be an IPv4 subnet: OVN relays only DHCPv4")
	case strings.Contains(text, ","):
		return netip.Prefix{}, errors.New("must be one subnet: the server chooses the scope by the router's one address")
	case strings.Count(text, "/") == 2:
		return netip.Prefix{}, errors.New("must have only one prefix length: a layer3 network lists the subnets of its nodes in ipam.relay.nodeSubnets")
	case err != nil || !isHost(subnet.Addr().Next()) || subnet.Bits() < 8 || subnet.Bits() > maxSubnetBits:
		return netip.Prefix{}, fmt.Errorf("must be the subnet of the server's scope, such as 10.50.0.0/24, with a prefix length from 8 to %d", maxSubnetBits)
	case subnet != subnet.Masked():
		return netip.Prefix{}, fmt.Errorf("must be a subnet, such as %s: the router takes its first address", subnet.Masked())
	}
	return subnet, nil
}

// isHost reports whether an address can be that of an IPv4 host in a site.
func isHost(a netip.Addr) bool {
	return a.Is4() && a.IsGlobalUnicast() && a.As4()[0] != 0 && a.As4()[0] < 240
}

// isHostIn reports whether a host of a subnet can have an address. In a /31, both addresses are hosts' (RFC 3021).
func isHostIn(subnet netip.Prefix, a netip.Addr) bool {
	inner := a != subnet.Masked().Addr() && subnet.Contains(a.Next())
	return isHost(a) && subnet.Contains(a) && (inner || subnet.Bits() == 31)
}

// validate checks a relay. subnet is the network's, or the zero Prefix if that is invalid.
func (r *Relay) validate(path *field.Path, subnet netip.Prefix) (errs field.ErrorList) {
	invalid := func(name, value, why string) {
		if value == "" {
			errs = append(errs, field.Required(path.Child(name), why))
			return
		}
		errs = append(errs, field.Invalid(path.Child(name), value, why))
	}
	server, _ := netip.ParseAddr(string(r.Server))
	uplink, _ := netip.ParsePrefix(r.Address)
	nextHop, _ := netip.ParseAddr(r.NextHop)

	switch text := string(r.Server); {
	case strings.ContainsAny(strings.TrimSpace(text), ",; "):
		invalid("server", text, "must be one address: OVN relays to only one server")
	case !isHost(server), uplink.Contains(server) && !isHostIn(uplink, server):
		invalid("server", text, "must be the IPv4 address of the DHCP server")
	case subnet.Contains(server):
		invalid("server", text, fmt.Sprintf("must be outside the network's own subnet, %s", subnet))
	case server == uplink.Addr():
		invalid("server", text, "must not be the relay's own address")
	}
	hasUplink := isHostIn(uplink, uplink.Addr())
	switch {
	case !hasUplink:
		invalid("address", r.Address, "must be a free IPv4 address on the uplink, with its prefix length, such as 192.0.2.50/24")
	case uplink.Overlaps(subnet):
		invalid("address", r.Address, fmt.Sprintf("must not overlap the network's own subnet, %s", subnet))
	}
	switch {
	case !isHost(nextHop):
		invalid("nextHop", r.NextHop, "must be the IPv4 address of the physical network's gateway on the uplink")
	case nextHop == uplink.Addr():
		invalid("nextHop", r.NextHop, "must differ from ipam.relay.address, which is a free address for the network's own router")
	case hasUplink && !isHostIn(uplink, nextHop):
		invalid("nextHop", r.NextHop, fmt.Sprintf("must be a host of the uplink's subnet, %s", uplink.Masked()))
	}
	if r.TunnelKey != 0 && (r.TunnelKey < MinTunnelKey || r.TunnelKey > MaxTunnelKey) {
		errs = append(errs, field.Invalid(path.Child("tunnelKey"), r.TunnelKey, validation.InclusiveRangeError(MinTunnelKey, MaxTunnelKey)))
	}
	return append(errs, validateGatewayNodes(path.Child("nodes"), r.Nodes)...)
}

func validateGatewayNodes(path *field.Path, nodes []string) (errs field.ErrorList) {
	if len(nodes) == 0 {
		return field.ErrorList{field.Required(path, "must name the nodes that have the uplink")}
	}
	seen := map[string]bool{}
	for i, node := range nodes {
		switch {
		case len(validation.IsDNS1123Subdomain(node)) > 0:
			errs = append(errs, field.Invalid(path.Index(i), node, "must be the name of a node"))
		case seen[node]:
			errs = append(errs, field.Duplicate(path.Index(i), node))
		}
		seen[node] = true
	}
	return errs
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package netsettings has the settings of a network that its NADs must agree on, and the addresses that no two networks may
// share. The controller rejects NADs by them, and the kubectl plugin finds the same conflicts.
package netsettings

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Settings are what all NADs of a network must agree on. The network's switch has them in its
// external_ids, so that they outlast the NADs.
type Settings struct {
	PhysicalNetworkName string `json:"physicalNetworkName"`
	VLANID              int    `json:"vlanID,omitempty"`
	MTU                 int    `json:"mtu"`
	Learn               string `json:"learn,omitempty"`
	AllowDHCPServer     bool   `json:"allowDHCPServer,omitempty"`
	Answer              string `json:"answer,omitempty"`
	IPv4                string `json:"ipv4,omitempty"` // empty for dhcp
	IPv6                string `json:"ipv6,omitempty"` // empty for off
	StartWithoutLease   bool   `json:"startWithoutLease,omitempty"`
	Topology            string `json:"topology,omitempty"` // empty for localnet
	relaySettings
}

// Segment returns the segment of a network with these settings.
func (s Settings) Segment(network string) segment.Segment {
	return segment.Of(s.Topology, network, s.PhysicalNetworkName, s.VLANID)
}

// relaySettings are the additional settings of a layer2 or layer3 network: its subnet and its DHCP relay.
type relaySettings struct {
	Subnet    string `json:"subnet,omitempty"`
	Server    string `json:"relayServer,omitempty"`
	Address   string `json:"relayAddress,omitempty"`
	NextHop   string `json:"relayNextHop,omitempty"`
	Nodes     string `json:"relayNodes,omitempty"` // separated by commas
	TunnelKey int    `json:"tunnelKey,omitempty"`
	// NodeSubnets has an item NODE=SUBNET for each node of a layer3 network. They are sorted by node, and separated by commas.
	// Only stored settings have it.
	NodeSubnets string `json:"nodeSubnets,omitempty"`
}

// relay returns the configuration of the DHCP relay, or nil if the network has none.
func (s relaySettings) relay() *podnet.Relay {
	if s == (relaySettings{}) {
		return nil
	}
	return &podnet.Relay{
		Server: podnet.RelayServer(s.Server), Address: s.Address, NextHop: s.NextHop, Nodes: strings.Split(s.Nodes, ","), TunnelKey: s.TunnelKey,
		NodeSubnets: splitNodeSubnets(s.NodeSubnets),
	}
}

// Of returns the settings in a NAD's configuration.
func Of(c *podnet.NetConf) Settings {
	s := Settings{
		PhysicalNetworkName: c.PhysicalNetworkName, VLANID: c.VLANID, MTU: c.MTU, Learn: c.Learn,
		AllowDHCPServer: c.AllowDHCPServer, Answer: c.DHCP.Answer, StartWithoutLease: c.DHCP.StartWithoutLease,
	}
	if c.DHCP.HasIPv6() {
		s.IPv6 = c.DHCP.IPv6
	}
	if c.DHCP.IPv4 != podnet.IPv4DHCP {
		s.IPv4 = c.DHCP.IPv4
	}
	if r := c.DHCP.Relay; r != nil {
		s.Topology = c.Topology
		s.relaySettings = relaySettings{strings.TrimSpace(c.Subnets), string(r.Server), r.Address, r.NextHop, strings.Join(r.Nodes, ","), r.TunnelKey, ""}
	}
	return s
}

// Parse parses the settings that are stored on a switch. If text is invalid, it returns the zero settings, which
// no network has.
func Parse(text string) Settings {
	var s Settings
	if json.Unmarshal([]byte(text), &s) != nil {
		return Settings{}
	}
	return s
}

// FirstDifference names the first difference between a NAD's settings (here) and those of its network
// or another NAD (there); "" if there is none.
func FirstDifference(here, there Settings) string {
	for _, s := range []struct {
		name        string
		here, there any
	}{
		{"topology", cmp.Or(here.Topology, podnet.TopologyLocalnet), cmp.Or(there.Topology, podnet.TopologyLocalnet)},
		{"subnets", here.Subnet, there.Subnet},
		{"ipam.relay.server", here.Server, there.Server},
		{"ipam.relay.address", here.Address, there.Address},
		{"ipam.relay.nextHop", here.NextHop, there.NextHop},
		{"ipam.relay.nodes", here.Nodes, there.Nodes},
		{"ipam.relay.tunnelKey", here.TunnelKey, there.TunnelKey},
		{"physicalNetworkName", here.PhysicalNetworkName, there.PhysicalNetworkName},
		{"vlanID", here.VLANID, there.VLANID},
		{"mtu", here.MTU, there.MTU},
		{"learn", here.Learn, there.Learn},
		{"allowDHCPServer", here.AllowDHCPServer, there.AllowDHCPServer},
		{"ipam.answer", here.Answer, there.Answer},
		{"ipam.startWithoutLease", here.StartWithoutLease, there.StartWithoutLease},
		{"ipam.ipv4", cmp.Or(here.IPv4, podnet.IPv4DHCP), cmp.Or(there.IPv4, podnet.IPv4DHCP)},
		{"ipam.ipv6", cmp.Or(here.IPv6, podnet.IPv6Off), cmp.Or(there.IPv6, podnet.IPv6Off)},
	} {
		if s.here != s.there {
			return fmt.Sprintf("%s is %#v here and %#v there", s.name, s.here, s.there)
		}
	}
	return ""
}

// ApplyTo returns a configuration with these settings. The zero settings change nothing.
func (s Settings) ApplyTo(c podnet.NetConf) *podnet.NetConf {
	if s == (Settings{}) {
		return &c
	}
	c.PhysicalNetworkName = s.PhysicalNetworkName
	c.VLANID = s.VLANID
	c.MTU = s.MTU
	c.Learn = s.Learn
	c.AllowDHCPServer = s.AllowDHCPServer
	c.DHCP.Answer = s.Answer
	c.DHCP.IPv4 = s.IPv4
	c.DHCP.IPv6 = s.IPv6
	c.DHCP.StartWithoutLease = s.StartWithoutLease
	c.Topology = cmp.Or(s.Topology, podnet.TopologyLocalnet)
	c.Subnets = s.Subnet
	c.DHCP.Relay = s.relay()
	return &c
}

// NetConf returns the configuration of a NAD that gives a network these settings; nil if that would be invalid.
func (s Settings) NetConf(network, nad string) *podnet.NetConf {
	conf := podnet.NetConf{NADName: nad, DHCP: podnet.IPAM{Type: podnet.IPAMTypeDHCP}}
	conf.Name = network
	text, _ := json.Marshal(*s.ApplyTo(conf)) // strings, numbers and booleans can't fail to marshal
	valid, err := podnet.ParseNetConf(text)
	if err != nil || Of(valid) != s.Shared() {
		return nil
	}
	return valid
}

// String returns the form that Parse parses.
func (s Settings) String() string {
	text, _ := json.Marshal(s) // strings, numbers and booleans can't fail to marshal
	return string(text)
}

// Uplink returns the settings that a node has to follow for running pods.
func (s Settings) Uplink() uplink.Settings {
	out := uplink.Settings{PhysicalNetwork: s.PhysicalNetworkName, VLAN: s.VLANID}
	if s.NextHop != "" {
		out.NextHop, _ = netip.ParseAddr(s.NextHop)
	}
	return out
}

// RouterAddresses holds the addresses that an overlay's router needs on a VLAN, and that no other router there may
// use.
type RouterAddresses struct {
	Network string
	// Address is the router's own address on the VLAN, from which its MAC address is derived. The site routes Subnet to
	// it.
	Address netip.Addr
	Subnet  netip.Prefix
}

// RouterAddressesOf returns the addresses that the router of a network with these settings needs on its VLAN. ok is false if
// the network has no router.
func RouterAddressesOf(s Settings, network string) (c RouterAddresses, ok bool) {
	uplink, _ := netip.ParsePrefix(s.Address)
	subnet, _ := netip.ParsePrefix(s.Subnet)
	return RouterAddresses{network, uplink.Addr(), subnet}, uplink.Addr().Is4() && subnet.IsValid()
}

// Overlap returns the NAD field and the value in which the addresses of this router conflict with those of another
// network's router, or "" if they don't conflict.
func (c RouterAddresses) Overlap(other RouterAddresses, nextHop string) string {
	switch {
	case c.Network == other.Network:
		return ""
	case c.Address == other.Address, other.Subnet.Contains(c.Address):
		return fmt.Sprintf("ipam.relay.address: %s", c.Address)
	case c.Subnet == other.Subnet:
		return fmt.Sprintf("subnets: %s behind %s", c.Subnet, nextHop)
	case c.Subnet.Overlaps(other.Subnet), c.Subnet.Contains(other.Address):
		return fmt.Sprintf("subnets: all or part of %s", c.Subnet)
	}
	return ""
}

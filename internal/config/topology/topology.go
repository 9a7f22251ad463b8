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

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package segment says which networks are one broadcast domain, and what that domain is like. Code that depends on a network's
// topology asks for a property of its Segment. Stored formats have fields of their own, which Of converts.
package segment

import "fmt"

// The topologies of overlays.
const (
	Layer2 = "layer2"
	Layer3 = "layer3"
)

// Segment is a broadcast domain, in which an address has one owner. All localnet networks with the same physical network and VLAN
// are on one segment, whatever their names. An overlay is a segment by itself. Segments can be compared with ==.
type Segment struct {
	PhysicalNetwork string
	VLAN            int
	// Overlay is the name of a layer2 or layer3 network. Its uplink is another segment, so the fields above are zero then.
	Overlay string
	// IsLayer3 says that the overlay has a subnet for each node. It counts as one segment, because these subnets never overlap.
	IsLayer3 bool `json:",omitempty"`
}

// Of returns the segment of a network. Stored data names no topology for localnet, so topology may be empty.
func Of(topology, network, physicalNetwork string, vlan int) Segment {
	if topology == Layer2 || topology == Layer3 {
		return Segment{Overlay: network, IsLayer3: topology == Layer3}
	}
	return Segment{PhysicalNetwork: physicalNetwork, VLAN: vlan}
}

// Topology returns the topology of the segment's networks. As in stored data, it is empty for localnet.
func (s Segment) Topology() string {
	switch {
	case s.IsLayer3:
		return Layer3
	case s.Overlay != "":
		return Layer2
	}
	return ""
}

// HasOutsideHosts reports whether hosts that OVN doesn't know share the segment, such as the site's gateway, its DHCP servers and
// the nodes themselves.
func (s Segment) HasOutsideHosts() bool { return s.Overlay == "" }

// Key returns a text that identifies the segment. Hashes of it are stored, so it must not change.
func (s Segment) Key() string {
	if s.Overlay != "" {
		return s.Topology() + "/" + s.Overlay
	}
	return fmt.Sprintf("vlan/%s/%d", s.PhysicalNetwork, s.VLAN)
}

// IsRouted reports whether an OVN router is between the segment and the network outside of OVN. That router relays DHCP
// to each client's own port, and is the only host on the segment besides the cluster's pods.
func (s Segment) IsRouted() bool { return s.Overlay != "" }

// String describes the segment for messages.
func (s Segment) String() string {
	if s.Overlay != "" {
		return fmt.Sprintf("%s network %q", s.Topology(), s.Overlay)
	}
	if s.VLAN == 0 {
		return fmt.Sprintf("physical network %q, untagged", s.PhysicalNetwork)
	}
	return fmt.Sprintf("physical network %q, VLAN %d", s.PhysicalNetwork, s.VLAN)
}

// Label returns the segment's physical network for metrics and for the limit on the node's frame rate. All overlays of a topology
// share one label: a tenant can choose the names of network and uplink, and the node can check neither.
func (s Segment) Label() string {
	if s.Overlay != "" {
		return "topology:" + s.Topology() // no physical network has a colon in its name
	}
	return s.PhysicalNetwork
}

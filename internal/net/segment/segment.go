// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package segment says which networks are one broadcast domain, and what that domain is like. Code that depends on a network's
// topology asks for a property of its Segment. Stored formats have fields of their own, which Of converts.
package segment

import "fmt"

// Layer2 is the topology of an overlay.
const Layer2 = "layer2"

// Segment is a broadcast domain, in which an address has one owner. All localnet networks with the same physical network and VLAN
// are on one segment, whatever their names. An overlay is a segment by itself. Segments can be compared with ==.
type Segment struct {
	PhysicalNetwork string
	VLAN            int
	// Overlay is the name of a layer2 network. Its uplink is another segment, so the other fields are zero then.
	Overlay string
}

// Of returns the segment of a network. Stored data names no topology for localnet, so topology may be empty.
func Of(topology, network, physicalNetwork string, vlan int) Segment {
	if topology == Layer2 {
		return Segment{Overlay: network}
	}
	return Segment{PhysicalNetwork: physicalNetwork, VLAN: vlan}
}

// HasOutsideHosts reports whether hosts that OVN doesn't know share the segment, such as the site's gateway, its DHCP servers and
// the nodes themselves.
func (s Segment) HasOutsideHosts() bool { return s.Overlay == "" }

// Key returns a text that identifies the segment. Hashes of it are stored, so it must not change.
func (s Segment) Key() string {
	if s.Overlay != "" {
		return "layer2/" + s.Overlay
	}
	return fmt.Sprintf("vlan/%s/%d", s.PhysicalNetwork, s.VLAN)
}

// IsRouted reports whether an OVN router is between the segment and the network outside of OVN. That router relays DHCP
// to each client's own port, and is the only host on the segment besides the cluster's pods.
func (s Segment) IsRouted() bool { return s.Overlay != "" }

// String describes the segment for messages.
func (s Segment) String() string {
	if s.Overlay != "" {
		return fmt.Sprintf("layer2 network %q", s.Overlay)
	}
	if s.VLAN == 0 {
		return fmt.Sprintf("physical network %q, untagged", s.PhysicalNetwork)
	}
	return fmt.Sprintf("physical network %q, VLAN %d", s.PhysicalNetwork, s.VLAN)
}

// overlays is the Label of all overlays. No physical network has a colon in its name.
const overlays = "topology:layer2"

// Label returns the segment's physical network for metrics and for the limit on the node's frame rate. All overlays
// share one label: a tenant can choose the names of network and uplink, and the node can check neither.
func (s Segment) Label() string {
	if s.Overlay != "" {
		return overlays
	}
	return s.PhysicalNetwork
}

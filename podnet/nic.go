// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"

// NIC identifies a virtual machine's NIC across the machine's pods. The NAD key doesn't: a NIC's NAD, and its
// place in the network selection, can change while the guest runs.
type NIC struct {
	// Interface is the name of the pod's interface.
	Interface string `json:"interface,omitempty"`
	// Network, Topology, PhysicalNetwork and VLAN are from the NAD, as it was at the ADD. The last two follow later edits.
	// Topology is empty for localnet.
	Network         string `json:"network,omitempty"`
	Topology        string `json:"topology,omitempty"`
	PhysicalNetwork string `json:"physical_network,omitempty"`
	VLAN            int    `json:"vlan,omitempty"`
	// Tag is the guest's tag for a VLAN of a trunk, if the network has got another VLAN since the guest started.
	Tag int `json:"tag,omitempty"`
	// Origin is the "namespace/name" of another machine of this cluster that sends its guest to the pod. The node
	// daemon writes it only if that machine's own status confirms the migration.
	Origin string `json:"origin,omitempty"`
}

// Link returns the fields of a NIC that say where the network is.
func (c *NetConf) Link() NIC {
	link := NIC{Network: c.Name, PhysicalNetwork: c.PhysicalNetworkName, VLAN: c.VLANID}
	if c.Topology != TopologyLocalnet {
		link.Topology = c.Topology
	}
	return link
}

// SameLink reports whether two NICs are known to be in one broadcast domain, so that a lease is valid on both.
// An overlay is one by itself, whatever else is on its uplink.
func (n NIC) SameLink(other NIC) bool {
	if n.Network == "" || other.Network == "" || n.Topology != other.Topology {
		return false
	}
	return n.Network == other.Network || n.segment() == other.segment()
}

func (n NIC) segment() segment.Segment {
	return segment.Of(n.Topology, n.Network, n.PhysicalNetwork, n.VLAN)
}

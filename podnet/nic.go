// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

// NIC identifies a virtual machine's NIC across the machine's pods. The NAD key doesn't: a NIC's NAD, and its
// place in the network selection, can change while the guest runs.
type NIC struct {
	// Interface is the name of the pod's interface.
	Interface string `json:"interface,omitempty"`
	// Network, PhysicalNetwork and VLAN are from the NAD, as it was at the ADD.
	Network         string `json:"network,omitempty"`
	PhysicalNetwork string `json:"physical_network,omitempty"`
	VLAN            int    `json:"vlan,omitempty"`
	// Origin is the "namespace/name" of another machine of this cluster that sends its guest to the pod. The node
	// daemon writes it only if that machine's own status confirms the migration.
	Origin string `json:"origin,omitempty"`
}

// SameLink reports whether two NICs are known to be in one broadcast domain, so that a lease is valid on both.
func (n NIC) SameLink(other NIC) bool {
	if n.Network == "" || other.Network == "" {
		return false
	}
	return n.Network == other.Network || n.PhysicalNetwork == other.PhysicalNetwork && n.VLAN == other.VLAN
}

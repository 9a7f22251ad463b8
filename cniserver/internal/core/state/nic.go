// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"

// Link returns the link of the attachment, as podnet.NetConf.Link does for its network.
func (a Attachment) Link() podnet.NIC {
	return podnet.NIC{Network: a.Network, Topology: a.Topology, PhysicalNetwork: a.PhysicalNetwork, VLAN: a.VLAN}
}

// NIC returns what identifies a virtual machine's attachment in the annotation, or the zero NIC for a plain pod.
func (a Attachment) NIC() podnet.NIC {
	if !a.IsVM() {
		return podnet.NIC{}
	}
	nic := a.Link()
	nic.Interface = a.IfName
	nic.Tag = a.Tag
	if a.SourceVM != a.Namespace+"/"+a.VM {
		nic.Origin = a.SourceVM
	}
	return nic
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"

// NIC returns what identifies a virtual machine's attachment in the annotation; the zero NIC for a plain pod.
func (a Attachment) NIC() podnet.NIC {
	if a.VM == "" {
		return podnet.NIC{}
	}
	nic := podnet.NIC{Interface: a.IfName, Network: a.Network, PhysicalNetwork: a.PhysicalNetwork, VLAN: a.VLAN}
	if a.SourceVM != a.Namespace+"/"+a.VM {
		nic.Origin = a.SourceVM
	}
	return nic
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package vswitch manages ports in the node's Open vSwitch. No other part of cniserver uses its database.
//
// An attachment's port is on br-int, with the logical port's name as iface-id. The first port of a network gets
// its iface-id late: firstport.go says why. Ports are removed by their sandbox, which external_ids has under
// "sandbox" or [ShieldedSandboxKey], so that a DEL never removes a newer sandbox's port. A virtual function on
// vfio-pci has no interface, so its vf-netdev-name is its PCI address.
//
// The interface's external_ids also have a copy of the attachment's record, under "ovn-dhcp-ipam/" and the
// plugin's type. [Switch.RecoverRecords] reads it if the state directory has lost the record.
//
// A [NodeAccess] lets the daemon itself send on a network, from an internal port that exists only while it is used. For
// localnet that is on the physical network's bridge, and for layer2 on br-int. [Switch.NodeAccessTo] chooses.
//
// The userspace datapath can drop tunnelled packets while a node adds or removes interfaces. If that hits a RELEASE on
// layer2, the lease stays until it expires. After the loss of the northbound database, a node can't send there until it has
// a pod on the network again.
package vswitch

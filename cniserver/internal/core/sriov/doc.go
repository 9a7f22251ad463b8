// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package sriov decides whether an ADD may borrow a virtual function from vfio-pci for its DHCP exchange.
//
// The SR-IOV Network Operator compares the drivers of the virtual functions with its policies every 30 seconds, and
// whenever a policy changes. If it happens to see a borrowed function, it drains the node, or in its systemd mode
// reboots it. So where it manages the physical function, the node asks through its own port instead.
//
// [FindOperator] reads what the operator has recorded on the host, and [ChooseDHCPPath] makes the decision.
package sriov

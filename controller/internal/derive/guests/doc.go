// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package guests derives what a workload keeps from one pod to the next, and OVN's DHCP answers to guests.
//
// [StoredLeases] keeps the lease of a VM, and [PreviousAddresses] the last address of any pod.
//
// Of a VM's pods, only the one in which the guest runs has a port with the addresses (migration.go). The port of a
// migration's target is on standby, or else disabled. Between zones, a disabled one waits until the
// source port's controller has written migration.yielded_to, the UID of the target pod, into the annotation.
//
// A guest may adopt an address from an open static range by using it (adoption.go). The record of that is stored outside
// OVN, and outranks every other claim to the address (arbiter/adopted.go).
//
// With ipam.answer, OVN answers guests from a row of DHCP_Options for each network and set of options (answer.go). A port
// declares through a membership that it needs the row, and refers to the row once it exists. It refers to no row when
// less time is left of the node's lease than the guest would be given, so each renewal has to reach the annotation. OVN
// would forward the DHCP messages that it doesn't answer, such as a RELEASE. An ACL drops them on the way to the site.
package guests

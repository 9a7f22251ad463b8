// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package podapi is the node daemon's access to pods in the API. A [Reader] finds pods, and the MAC addresses
// of their attachments. A [Writer] also writes the annotation and Events.
//
// The annotation is all that the controller learns from the node. Every entry is built by buildEntry. Each write takes the
// IPv6 addresses from the attachment's current record, so a renewal and a change of IPv6 can come at the same time. In
// the entry, the two families are one list with the leased IPv4 address first.
//
// A virtual machine's MAC address is that of the network selection, else that of another pod of the VM, else one
// derived from the VM's name. Package podnet decides in which of these pods the guest runs, for the node daemon and the
// controller alike. While its entry has the state "open", a guest's port isn't restricted to one IPv4 address.
//
// With ipam.answer, the entry's field "answer" holds the DHCP options that OVN sends to the guest. buildOVNAnswer derives it
// from the lease.
package podapi

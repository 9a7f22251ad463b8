// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package filter restricts what an attachment sends, by nftables rules, where OVN can't.
//
// The rules keep a pod with IPv6 from acting as a router and from claiming the addresses of others, and keep every pod from
// forging DHCP messages and from hiding in fragments what OVN would drop. When the lease of a guest that OVN answers ends,
// they drop ARP and IPv4 from its address, so it doesn't matter how soon OVN follows. They also keep the frames for a
// virtual MAC address from a member that is not the master, and steer the packets of a workload with several MAC addresses.
// In audit mode, they keep a port from the addresses of nodes.
//
// The restrictions apply at the node's end of the interface and at the pod's end: Open vSwitch's userspace datapath takes
// frames before the node's kernel sees them, and the hardware takes those of a virtual function.
//
// The pure function rulesOf computes all rules of a [state.Port], and the files in testdata show them as text.
// [Filters.Apply] writes those that differ from the kernel's. It reads a port's chains only if its rules change, or if another
// program has changed any rules. Only the filter of a port on standby is apart from this (standby.go), because the kernel
// itself ends it, and it must never come back.
package filter

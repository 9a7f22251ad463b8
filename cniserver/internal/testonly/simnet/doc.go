// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package simnet is a network in memory, on which tests run the node's protocols in the virtual time of testing/synctest.
//
//	gateway ─────┐                                 ┌── Port ── guest and stations, or pod
//	DHCP server ─┼── switch ── uplink ── Node's ───┼── Port ── …
//	other Hosts ─┘                       bridge    └── the node's own ports
//
// A [Segment] is one untagged VLAN with IPv4. A [Node] is the links.Opener of a node daemon, and its sockets run the daemon's real
// BPF filters. A [Host] has the ARP cache of Linux. An [API] holds pods. Nothing imitates netlink or nftables. A node's bridge
// only learns and forwards, unless a port has a [Guard]. The switch can also suppress ARP like a [Leaf]. A [DHCPServer] has an address
// for each host, whereas the [Client]s of a [Service] compete for a few.
//
// A seed chooses when the uplinks lose and delay frames, and what happens to each write of a pod. A frame's fate depends only on
// the seed, the uplink and the time. So two runs can be compared although one sends more frames. [Noise] is bounded, so that a
// deadline can hold for every seed. The seed doesn't fix the daemon's own jitter, nor the order of goroutines within one instant.
//
// The hosts and switches have no goroutines. They run under the Segment's one lock, which each exported method takes.
package simnet

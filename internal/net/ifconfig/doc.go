// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ifconfig moves a pod's interface from one IPv4 lease to the next, and keeps what later CNI plugins
// have set up: the MTU, further addresses, rules, and routes that they have added, moved or deleted.
//
// The kernel removes routes, and secondary addresses, together with an address. So the routes are saved as a
// [Snapshot] before anything changes. Those of the next lease are derived from it, even by another process.
// An address may have a lifetime, at whose end the kernel removes it. Then the last snapshot counts.
//
// Multipath routes, encapsulating routes and static neighbor entries are not restored, and neither are a route's TCP
// settings other than mtu and advmss. If something flushes the addresses, the node daemon restores only the leased one, and
// the dhcp command restores none.
package ifconfig

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package portrows decides whether an attachment gets a port, and derives the port's rows ([Ports]). [Records] says what
// is written about a port into its pod's annotation, and [PolicyMatcher] which policies and QoS select it.
//
// A NIC may have further stations, each with a MAC address and a lease of its own (input/entry.go, arbiter/stations.go).
// Each is an element of the port's columns, and is open or pinned like a guest.
//
// # Port security
//
// Port security, and a few ACLs with priorities above those of policies (the guards of package policy), decide what a port
// may send:
//
//	Port of                   port_security   What the ACLs add
//	a pod with an address     MAC IP
//	a pod without one         MAC 0.0.0.0     no IPv4 but DHCP; ARP probes pass
//	a guest that OVN answers  MAC IP 0.0.0.0  DHCP doesn't leave for the physical network
//	a guest that may adopt    MAC IP 0.0.0.0
//	an open port              MAC 0.0.0.0/0   only DHCP, ARP probes and its own addresses pass
//
// 0.0.0.0 lets a guest probe by ARP whether another host has its address. A port is open as long as a DHCP server may send
// its reply to the address that it offers. This applies to a guest whose address is not confirmed. It also applies to a
// pod that waits for a lease from the CNI dhcp plugin: with --dhcp external, or if ovnkube-node wrote its entry. Where
// guests may choose their address, a guest's open port also passes any address that no other port has. A port that is
// limited to its own addresses is called pinned.
//
// A guest's port opens and closes without a change to any ACL or port group, which would be expensive for OVN. The guard
// ACLs match its MAC address through an address set (switchrows/guard.go), and one of a pool of ready-made ACLs allows its own
// address (switchrows/guard_slots.go).
//
// On a network without IPv6, port security lists no IPv6 address. This also stops neighbor discovery and router
// advertisements, which OVN lets past every ACL. With IPv6 it lists the port's own addresses, and the link-local address
// that is derived from its MAC address.
//
// Virtual IPs are in the port security of every pod that shares them, but in no port's addresses column. So OVN doesn't
// answer ARP for them, and the pod that does answer gets the traffic, in any zone. arbiter/static.go describes how they
// are granted.
//
// The MAC addresses that a pod has on one NAD, those of several NICs and of stations, may use each other's addresses
// (security.go).
//
// In audit mode all of this is still derived, but is not enforced (audit.go).
package portrows

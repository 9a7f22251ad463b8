// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package neigh implements ARP (RFC 826, RFC 5227) and IPv6 neighbor discovery (RFC 4861, RFC 4862) on a packet socket.
//
//   - [Resolve] finds the MAC address of a neighbor. [Query] is the exchange behind it.
//   - [DetectConflict] finds out whether another host uses an address. policy.go lists the policies of all callers.
//   - [Query.Locate], [Query.FindLiveHost] and [Query.Poll] find a host where switches answer in its place: see fabric.go.
//   - [AwaitNextHopReply] waits until OVN lets a port send from an address.
//   - [Announce] makes switches learn the new location of a MAC address.
//   - [FindRouters] and [SolicitRouters] send router solicitations.
//
// The package doesn't use the kernel's neighbor table or a library, because its frames often need a source MAC address
// other than the interface's, and must respect the node's limit on sent frames (package framebudget). Package ether
// builds and parses the frames.
package neigh

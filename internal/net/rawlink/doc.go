// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package rawlink sends and receives whole Ethernet frames on an interface, through a packet socket. It doesn't depend
// on the interface's IP configuration. The DHCP client and package neigh are built on it.
//
// A [Link] is the socket. It is opened in the interface's network namespace and then used from outside, so no thread
// stays in the namespace. Protocol code uses the interface [Conn], which tests implement with a scripted peer. A
// [Retransmitter] sends a frame and its retransmissions within the node's frame budget (package framebudget), and an
// [EgressWatch] detects that a frame has left the node. A simulated network supplies its own [Socket] and [Device].
package rawlink

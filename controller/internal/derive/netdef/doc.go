// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package netdef decides which NADs are served, and holds the [Networks] that they define.
//
// # Topologies
//
// The interface [Layout] abstracts the differences between the topologies. A layer2
// network has a router (layer2.go) with gateway chassis (gateways.go), and a port for each node's daemon
// (switchrows/nodeport.go). While the network has pods, it keeps its topology, and its subnet can only grow. When the topology
// changes, the old rows are deleted before the new ones are created.
package netdef

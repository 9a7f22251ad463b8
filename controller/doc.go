// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package controller keeps OVN's northbound database in step with pods, NetworkAttachmentDefinitions,
// MultiNetworkPolicies and NetworkQoS. Each DHCP network gets a switch, and a localnet port or a router that relays DHCP.
// Each attachment of a pod gets a port with the addresses in the pod's annotation.
//
// # Rounds
//
// Rows are reconciled in groups, such as a network or a pod's port. An event only says what to look at again. A round
// reads that anew from the [Source] and the database, derives the rows of the affected groups, and compares them with
// those that exist ([nbdb.Diff]). So a missed event does no lasting harm, a changed pod costs the work of one pod, and a
// row that somebody else changed is put right. A start that finds everything in step writes only the leader's term, and
// without an election nothing.
//
// New networks are written first. All other differences of a round are one transaction. If the server refuses it, the
// controller halves it until it finds the group to blame, and the others go through. Even then a new port is written
// together with its port groups, and the two ports of a migrating virtual machine change places in one transaction.
//
// The controller adopts a row that has one of its names and no other owner. It refuses, and reports, a row that names
// another network or belongs to another group. The UUID of a new row follows from its name, so no row is there twice.
//
// The port of a pod that is gone or completed stays until OVN has unbound it, for at most 30 seconds: the DHCP RELEASE
// has to pass through it.
//
// # Learned addresses
//
// Where guests may choose their address, OVN records their ARP in the southbound table MAC_Binding. The controller
// follows its own rows of that table and of Port_Binding (package sbdb). It writes an accepted address into the pod's
// annotation, from where it reaches the port like any other. It then removes the bindings that the address supersedes,
// since OVN tells of a binding only when it is new. It also removes the binding of an address that the guest has given
// up, since each new session with the database reports all rows again.
//
// # Several processes
//
// Of several controllers one leads. The election says which, and a fence keeps all others from writing. The fence is an
// Address_Set that no match refers to, with the leader's name and term. A new leader reads the fence, asks the election
// whether it still leads, and takes the fence with the next term if nobody has changed it meanwhile. Every later
// transaction begins with a wait operation for that leader and term. So a leader that was frozen, before or after it
// took the fence, writes nothing when it wakes: [Controller.Run] returns [ErrSuperseded]. The same happens if the row was
// removed; the next leader makes it anew.
//
// # Layout
//
// This package has the API and the order of events (loop.go, sync.go). Below it, internal/derive decides which rows
// should exist, internal/ownership which networks are ours, and internal/problem what to report. All of them run in the
// loop's goroutine, and need no locks. Writes to annotations and to the southbound database run beside it (tasks.go).
// All writes to annotations go through one writer (annotate.go), which merges the edits of a port.
package controller

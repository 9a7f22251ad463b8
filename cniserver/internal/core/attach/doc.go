// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package attach runs a CNI ADD and undoes it. It determines the order of the steps, and the other packages of the node daemon do the
// work. It also answers CHECK, STATUS and GC, and finishes in the background what a call has left undone.
//
// # ADD
//
// The shim checks the environment as the CNI library does, and posts it with the network configuration. It returns the
// server's CNI error, or code 11 (try again later) if there is no answer. The server accepts calls from root only, and
// works on one call of an attachment at a time. It runs 64 ADDs of each namespace and network at once, and rejects an
// ADD with code 11 if its turn would come too late (package addqueue). So a network whose DHCP server is silent delays no
// other.
//
// Before the first side effect, package addplan reads the pod and its device, builds the attachment, and checks the node.
//
// steps.go writes the record and runs the steps, each of which is listed there with its undo. The controller acts twice
// in between: it creates the logical port when the annotation has the MAC address, and restricts the port to the leased
// address when the annotation has that. The ADD waits for both: first for ovn-installed (ovn.go), then for an answer to ARP from
// that address.
//
// Package newaddress decides whether the workload may use an address. The loop in inquiry.go answers its questions, during the ADD
// (address_add.go) and after it (address_running.go). An ADD that declines its lease is rolled back, and starts again.
//
// The result is appended to prevResult. A repeated ADD whose interface is still there returns it again, with the
// current lease.
//
// # Undo and DEL
//
// An ADD ends early when a step fails, when the caller hangs up or doesn't read the result (cniserver/caller.go), and when a DEL
// or a newer sandbox's ADD arrives. Its steps are then undone in reverse. An undo works from the record alone, succeeds
// if there is nothing to undo, and touches only what the record's sandbox owns. One that fails doesn't stop the others.
// The record stays until all is undone and the lease is released. A check (retries.go) tries again after a second,
// then at growing intervals of at most 10 seconds, and at the daemon's start, when it also undoes the ADDs that were
// interrupted.
//
// A DEL undoes the same steps, and continues if the caller hangs up. It succeeds for the runtime even if a step fails,
// so that the pod can be deleted. If the daemon doesn't answer, or fails and has no record, the DEL is saved as a file
// beside the socket ([wire.Postponed]). A later ADD of the same interface does that DEL first.
package attach

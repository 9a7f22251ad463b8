// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cniserver turns a CNI call into an interface, a lease and an annotation, and undoes all of it. It is the node
// daemon's side of the CNI shim's socket. It connects to the node's own Open vSwitch database and to the API that
// serves the pods, never to OVN's databases.
//
// This package connects the components (wiring.go), runs them (server.go) and serves the socket (http.go). The packages under
// internal do the work, and test/imports says which may import which.
//
// # The core
//
// The packages in internal/core attach pods and keep their leases. These run a CNI call:
//
//   - cnicall: the call's environment and configuration
//   - addqueue: how many ADDs run at once
//   - addplan: what an ADD will create, and the kinds of attachment
//   - sriov: whether an ADD borrows a virtual function
//   - attach: the steps of an ADD, and their undos for a DEL
//   - cniresult, cnierr: the result or the error
//
// The steps and the background work use these:
//
//   - state: the record of each attachment, and its lock
//   - podapi: the pod's annotation and Events
//   - podif: the pod's interface, addresses and routes
//   - vswitch: ports in Open vSwitch
//   - portlimit: the limit on the node's ports
//   - filter: nftables rules
//   - leases: acquiring, updating and releasing leases
//   - conflicts: the leases that the node has declined
//   - dhcpservers: whether each DHCP server answers
//   - announce: announcements of new addresses
//   - static: the grant of static addresses and virtual IPs, and the probe for duplicates
//   - ipv6: the IPv6 addresses of pods and guests
//   - probe: asks guests and other hosts who has an address
//   - links: connections to guests, ports and uplinks, which tests can simulate
//   - netdev, fault: netlink helpers, and fault injection
//
// These work between the calls:
//
//   - reconcile: the queue that runs the checks of attachments
//   - portsync: makes the rules, the port and the entry match the record and the lease
//   - leasewatch: what DHCP clients ask in vain
//   - problems: writes the node's problems into the entries
//   - hostaddr: publishes the node's own addresses
//
// # Guests
//
// The packages in internal/guests follow virtual machines after their ADD:
//
//   - guest: acts on what package watcher sees on a guest's port, and on migrations
//   - guestlease: whether a guest keeps its address
//   - adoption: which addresses the node claims for a guest
//   - stations: which further DHCP clients a guest's NIC has
//   - takeover: how far the move of an address or a station from another NIC has come
//
// # Observers
//
// No workload needs the packages in internal/observers to get or keep its addresses, and [Config.DisabledObservers] turns them off.
// The core calls them only through internal/core/hooks, and observers.go lists them.
//
//	Observer     Packages
//	audit        auditing
//	capture      capturing
//	drops        drops
//	problems     inspection, starts, findings
//	scheduling   scheduling
//	site-probes  reachability
//	trace        diag
//
// # Repair
//
// After its ADD, an attachment is kept right by the checks that wiring.go lists, which one reconciler runs. A check becomes due
// when the pod or the record changes, when the survey every 5 seconds finds work for it, or at the time that its last run returned.
// The checks restore the nftables rules, the port in Open vSwitch and the annotation entry (package portsync), update Multus'
// network-status, report problems and dropped frames, finish removals, resume leases whose records are lost, and follow IPv6
// addresses. Package guest has a queue of its own.
//
// Two tasks look at the whole node. If the state directory was lost or is an older copy, attach/recover.go restores the records
// from their copies in Open vSwitch before each survey. attach/recheck.go
// searches each segment for the gateways that ADDs couldn't find.
//
// # Panics
//
// A panic in the work on one attachment ends only that work, and gives the pod an Event (panics.go). A step, a check, a
// sampler or a job of a lease has then failed, and is undone or repeated as after an error. A frame is lost. A guest's
// port starts again from its record.
package cniserver

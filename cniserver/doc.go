// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package cniserver turns a CNI call into an interface, a lease and an annotation, and undoes all of it. It is the node
// daemon's side of the CNI shim's socket. It connects to the node's own Open vSwitch database and to the API that
// serves the pods, never to OVN's databases.
//
// This package determines the order of the steps. The packages under internal do the work, and test/imports says
// which may import which:
//
//   - netdev, cnierr, fault: netlink helpers, CNI error codes, fault injection
//   - state: the record of each attachment, its kinds, and its lock
//   - reconcile: the queue that runs the checks of attachments after their ADDs
//   - cniresult: the result of an ADD
//   - sriov: whether an ADD borrows a virtual function
//   - starts: the workloads whose ADD fails
//   - podapi: the pod's annotation and Events
//   - vswitch: ports in Open vSwitch
//   - podif: the pod's interface, addresses and routes
//   - links: connections to guests, ports and uplinks, which tests can simulate
//   - drops: reports of the frames that port security and the node's filters drop
//   - filter: nftables rules
//   - portsync: makes the rules, the port and the entry match the record and the lease
//   - dhcpservers: whether each DHCP server answers
//   - leases: acquiring, updating and releasing leases
//   - probe: asks guests and other hosts who has an address
//   - announce: announcements of the new addresses
//   - static: the grant of static addresses and virtual IPs, and the probe for duplicates
//   - ipv6: the IPv6 addresses of pods and guests
//   - takeover: how far the move of an address or a station from another NIC has come
//   - stations: which further DHCP clients a guest's NIC has
//   - adoption: which addresses the node claims for a guest
//   - guest: what virtual machines do after the ADD
//   - auditing: what a port in audit mode sends
//   - capturing: a workload's frames, for the command capture
//   - leasewatch: what DHCP clients ask in vain
//   - reachability: whether the site answers the node's workloads
//   - portlimit: the limit on the node's ports
//   - hostaddr: the node's own addresses
//   - offering: the Node's network resources
//   - diag: the node's answers to "ovn-dhcp-ipam trace"
//
// # ADD
//
// The shim checks the environment as the CNI library does, and posts it with the network configuration. It returns the
// server's CNI error, or code 11 (try again later) if there is no answer. The server accepts calls from root only, and
// works on one call of an attachment at a time. It runs 64 ADDs of each namespace and network at once, and rejects an
// ADD with code 11 if its turn would come too late (queue.go). So a network whose DHCP server is silent delays no
// other.
//
// Before the first side effect, prepare.go reads the pod and its device, and checks the pod's UID and node. plan.go
// checks the configuration and the network selection, and builds the attachment. prepare.go then checks the bridge
// mapping, the network namespace and the interface name.
//
// steps.go writes the record and runs the steps, each of which is listed there with its undo. The controller acts twice
// in between: it creates the logical port when the annotation has the MAC address, and restricts the port to the leased
// address when the annotation has that. ovn.go waits for both: first for ovn-installed, then for an answer to ARP from
// that address. It writes a rejection of either address into the entry, which ends the wait (rejection.go). An ADD whose
// leased address is rejected declines the lease, and starts again (conflict.go).
//
// The result is appended to prevResult. A repeated ADD whose interface is still there returns it again, with the
// current lease.
//
// # Kinds of attachment
//
// The pure function plan chooses a state.AddressKind, which says where the IPv4 address comes from:
//
//	Kind             For        Address
//	PodDHCP          pod        on the pod's interface, from a lease that the node renews
//	PodExternalDHCP  pod        the same, but the CNI dhcp plugin acquires and renews the lease
//	GuestDHCP        VM         discovered and reported; the guest's own client renews the lease
//	GuestOVN         VM         the node renews the lease, and OVN answers the guest (ipam.answer)
//	GuestChosen      VM         none at first: the network has no DHCP server, and the guest chooses one
//	Static           pod or VM  granted by the controller from a static range
//	NoIPv4           pod or VM  none: the network has only IPv6
//
// The target of a migration within the cluster has the kind of its source pod. It takes the address from that pod's
// entry, or has none yet if the pod is in another cluster. It asks no DHCP server, and the controller keeps its port
// on standby or disabled until the guest arrives.
//
// Each kind can have a veth pair or a virtual function (state.DeviceKind). plan rejects a virtual function on
// vfio-pci for a plain pod, and every ADD if the daemon lacks CAP_NET_ADMIN, CAP_NET_RAW or CAP_SYS_ADMIN.
// sriov.ChooseDHCPPath decides whether the ADD of a VM borrows its function from vfio-pci.
//
// # Undo and DEL
//
// An ADD ends early when a step fails, when the caller hangs up or doesn't read the result (caller.go), and when a DEL
// or a newer sandbox's ADD arrives. Its steps are then undone in reverse. An undo works from the record alone, succeeds
// if there is nothing to undo, and touches only what the record's sandbox owns. One that fails doesn't stop the others.
// The record stays until all is undone and the lease is released. A check (retries.go) tries again after a second,
// then at growing intervals of at most 10 seconds, and at the daemon's start, when it also undoes the ADDs that were
// interrupted.
//
// A DEL undoes the same steps, and continues if the caller hangs up. It succeeds for the runtime even if a step fails,
// so that the pod can be deleted. If the daemon doesn't answer, or fails and has no record, the DEL is saved as a file
// beside the socket ([wire.Postponed]). A later ADD of the same interface does that DEL first.
//
// # Repair
//
// After its ADD, an attachment is kept right by the checks in checks.go, which one reconciler runs. A check becomes due
// when the pod or the record changes, when the survey every 5 seconds finds work for it, or at the time that its last run returned.
// The checks restore the nftables rules, the port in Open vSwitch and the annotation entry (package portsync), update Multus'
// network-status, report problems and dropped frames, finish removals, resume leases whose records are lost, and follow IPv6
// addresses. Package guest has a queue of its own.
//
// Two tasks look at the whole node. If the state directory was lost or is an older copy, recover.go restores the records
// from their copies in Open vSwitch before each survey. recheck.go searches each segment for the gateways that ADDs couldn't find.
//
// # Panics
//
// A panic in the work on one attachment ends only that work, and gives the pod an Event (panics.go). A step, a check, a
// sampler or a job of a lease has then failed, and is undone or repeated as after an error. A frame is lost. A guest's
// port starts again from its record.
package cniserver

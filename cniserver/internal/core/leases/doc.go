// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package leases connects attachments to their DHCP leases, which a [dhcp.Keeper] or the CNI dhcp plugin's
// daemon keeps.
//
//   - [Manager] acquires and releases leases. If the Keeper's record of a lease can't be read, it resumes the lease
//     from the interface, the annotation and the attachment's record.
//   - [Updater] applies a changed or lost lease to the pod, its annotation and Open vSwitch.
//   - [Lifetimes] has the kernel remove a pod's address when its lease ends, in case no daemon runs then.
//   - [Releaser] tells the Keeper whether another pod or guest may use a lease by now, and sends the RELEASE by the
//     node's own access to the network (vswitch.NodeAccess) if the pod's interface can't be used.
//   - [MACChecker] rejects a pod that asks for the MAC address of the gateway, the DHCP server or another host that a
//     lease names. It asks these by ARP from the bridge, before the first step of an ADD, and relies on the answers for
//     a minute. It checks again once the pod has its lease. Package attach looks for other DHCP clients with the MAC address.
//
// Each state.AddressKind has an implementation of addressSource, in a file source_*.go.
//
// # Guests that ask the server themselves
//
// The ADD only discovers the address. Without a stored identity it asks with the MAC address alone, so that the server later gives
// the guest the same lease, whichever client identifier the guest sends. A virtual function on
// vfio-pci lends its interface for this one exchange, or the node asks through its own port: see state.Way. For a
// migration's target no server is asked, and the device is set up but not borrowed.
//
// [dhcp.Keeper.Discover] leaves a record without timers. An ADD that fails releases that lease, while a DEL leaves it
// to a guest that may have used it. The fields Reported and NeverUsed in the attachment's record distinguish these cases.
// Package guest decides when [Manager.RenewForGuest] is due.
//
// A failed ADD keeps the lease only if the VM previously had that address in this cluster. It can't distinguish a lease that
// was acquired on another hypervisor from a new one.
//
// A NIC that a migration moves from another plugin's NAD has no entry to copy, so the server is asked for it. On the same
// VLAN, that diverts the guest's traffic to the target until the guest next transmits. If a new NIC gets no lease with
// learn: off, it has no address until the VM restarts.
//
// KubeVirt sets no ips in a network selection, but a webhook may. That address is checked only at the VM's start, also
// against a stored lease, and never fails a migration. ipam.startWithoutLease doesn't apply when servers offer another
// address.
//
// # Guests that OVN answers
//
// With ipam.answer the Keeper keeps the guest's lease. It sends from an internal port on the bridge, since OVN answers
// whatever is sent at the guest's port. OVN answers for as long as the entry has the address, and package guest decides
// whether that outlasts the lease. After a migration the target's node has no record of the
// lease, and resumes it like one whose record was lost.
package leases

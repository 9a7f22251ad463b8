// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ipv6 keeps the attachment's record, Open vSwitch and the pod's annotation up to date with the IPv6 addresses
// of pods and guests.
//
// A pod's kernel makes most of its addresses, after the ADD. One netlink socket in the daemon's own network
// namespace receives the changes in all pods. So nothing keeps the namespace of a deleted pod alive, and no pod
// needs a goroutine. An event only makes a check of the attachment due. The [Tracker] then reads what the interface has,
// removes routes that don't belong there, and publishes the difference.
//
// DHCPv6 leases have a Keeper of their own, in the directory leases-ipv6. Only on a network without IPv4 does an
// ADD wait for an address ([Tracker.Acquire]). Otherwise [dhcp.Keeper.Seek] looks for a lease in the background.
// [Tracker.OnLeaseChange] puts the address on the interface,
// where it is found like any other. When the link may have changed, the Tracker has the Keeper ask a server
// about the lease. information.go asks for the DNS configuration of pods that lease no IPv6 address.
//
// A guest makes its own addresses. [watcher.Addresses] decides from neighbor discovery which are the guest's, [Guests]
// holds them for each port, and they are published like a pod's. An unanswered probe shows that an address is free only
// if no answer can have been missed. If one may have been, duplicate address
// detection is repeated on behalf of the guest ([neigh.SendDADProbe]).
//
// A guest, or a pod with CAP_NET_ADMIN, can set any address and any route. So a new address is published only if an advertised
// prefix, a DHCPv6 reply or a grant covers it (prefixes.go). The node reads the first two from the frames that go to each port,
// and keeps a prefix for its valid lifetime, also while the daemon is down. It asks the routers and DHCPv6 servers before it reports an
// address as refused, because it may have missed a message (withheld.go). A later advertisement still lets that address in.
package ipv6

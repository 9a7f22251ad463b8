// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dhcp is a DHCP client (RFC 2131). Acquire gets an IPv4 lease from a
// server on a link, and Release gives it back. A Keeper keeps many leases, even
// across restarts of the process, and IPv6 leases too (RFC 8415).
//
// The client sends and receives whole Ethernet frames through a packet socket.
// So it does not depend on the interface's configuration, and doesn't change
// it: the caller puts a lease's address and routes to use.
//
// # Exchanges
//
// The socket is opened in the pod's network namespace and used from outside, so no thread stays in the
// namespace. The pure function parseReply decides about each received frame. Tests run the exchanges against a
// scripted server in virtual time.
//
//   - The first retransmissions come after tens of milliseconds: right after a link comes up, the far side
//     often doesn't forward yet.
//   - The client asks for broadcast replies. A logical port that is still pinned to an old address drops a
//     unicast OFFER of another one.
//   - A RELEASE leaves from the leased address, to the MAC address of the next hop. A second ARP exchange after
//     it shows that it has left before the interface goes.
//   - Behind OVN's relay (Config.OVNRelay) all broadcasts are sent from 0.0.0.0, and ask for a broadcast reply.
//   - The error of a failed exchange says what was sent and what was seen.
//
// # The Keeper
//
// A [Keeper] has one record on disk for each lease, and one loop with one timer. A pure function of time and
// record says what to do and when to look again (next.go). A goroutine and a socket exist only during an
// exchange. Clients that look for a lease, clients that have one, and callbacks run in separate lanes, and
// don't wait for each other. Lease times go by the boot clock, which nobody sets (clock.go). With the build tag
// faultinjection, tests can shift the wall clock.
//
// A record counts whether or not the disk takes it, so a failing disk never makes the Keeper ask a server too
// early (disk.go). Only an Acquire has to write what it requests before the REQUEST leaves. So the lease is
// released even if the process ends before the ACK. If a record is damaged, [Keeper.Resume] takes the lease up
// again from what the caller knows.
//
// Callbacks report that a lease has changed or was lost, or that an interface is gone. Before a RELEASE the
// Keeper asks its caller who else may have the lease by now, and [Releasable] alone decides whether one is
// sent.
//
// For a guest's lease (Client.Guest) the caller supplies a link for each exchange. The REQUESTs are then those
// of a client in INIT-REBOOT, since servers answer these by broadcast.
//
// DHCPv6 leases have the states of IPv4 leases; only the messages differ (acquire6.go). [Keeper.Seek] looks for
// a lease while nobody waits, and refresh.go asks a server about one when the link may have changed.
//
// Package cnirpc is a second front end of a Keeper, beside cniserver.
package dhcp

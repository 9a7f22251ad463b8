// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dhcp is a DHCP client (RFC 2131). Acquire gets an IPv4 lease from a server on a link, and Release releases
// it. A Keeper maintains many leases, even across restarts of the process, and IPv6 leases too (RFC 8415).
//
// The client sends and receives whole Ethernet frames through a packet socket. So it does not depend on the
// interface's configuration, and doesn't change it. The caller configures a lease's address and routes.
//
// The files client4_* and client6_* have the exchanges of DHCPv4 and DHCPv6, and keeper_* the Keeper. The socket is in
// package internal/net/rawlink. ARP and neighbor discovery are in internal/net/neigh, to which neighbors.go forwards.
//
// # Exchanges
//
// The socket is opened in the pod's network namespace and used from outside, so no thread stays in the
// namespace. The pure function parseReply decides whether a received frame is an answer. Tests run the exchanges
// against a scripted server in virtual time.
//
//   - The first retransmissions come after tens of milliseconds, because right after a link comes up the switch
//     often doesn't forward yet.
//   - The client asks for broadcast replies. A logical port whose port security still has an old address drops a
//     unicast OFFER of another one.
//   - A RELEASE is sent from the leased address, to the MAC address of the next hop. A second ARP exchange after
//     it confirms that it has left before the interface is deleted.
//   - Behind OVN's relay (Config.OVNRelay) all broadcasts are sent from 0.0.0.0, and ask for a broadcast reply.
//   - The error of a failed exchange says what was sent and what was received.
//
// # The Keeper
//
// A [Keeper] has one record on disk for each lease, and one loop with one timer. A pure function of time and record
// returns the next job and when it is due (keeper_schedule.go). A goroutine and a socket exist only during an
// exchange. Searches for a lease, renewals and callbacks have separate queues, and don't wait for each other. Lease
// times refer to the boot clock, which can't be set (keeper_clock.go). With the build tag faultinjection, tests can
// shift the wall clock.
//
// A record is valid even if it can't be written, so a failing disk never makes the Keeper ask a server too early
// (keeper_record.go). Only an Acquire has to write the offer to disk before it sends the REQUEST. So the lease is
// released even if the process ends before the ACK. If a record is damaged, [Keeper.Resume] rebuilds it from what
// the caller knows about the lease.
//
// Callbacks report that a lease has changed or was lost, or that an interface is gone. Before a RELEASE the
// Keeper asks its caller whether another client uses the lease by now, and [Releasable] alone decides whether one is
// sent.
//
// For a guest's lease (Client.Guest) the caller supplies a link for each exchange. The REQUESTs are then those
// of a client in INIT-REBOOT, since servers answer these by broadcast.
//
// DHCPv6 leases have the states of IPv4 leases; only the messages differ. [Keeper.Seek] looks for a lease in the
// background, and keeper_linkcheck.go checks a lease with the servers when the link may have changed.
//
// Package cnirpc is a second front end of a Keeper, beside cniserver.
package dhcp

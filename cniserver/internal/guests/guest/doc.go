// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package guest acts on what the guests of virtual machines do after the ADD, as package watcher reports it.
//
// A port is watched until its DEL. Watching begins after the ADD's own DHCP exchange, which would look like the
// guest's. Each NIC has one owner, a guestPort, with three state machines that do no I/O: a [watcher.State] for its lease,
// an [adoption.Port] and a [stations.NIC]. Frames, updates of the pod and timers change them, and put the port into the one
// queue (ports.go). All that has to wait, such as a probe, runs as a job of its own, whose result changes the port again.
// Package probe asks all questions about who has an address.
//
// One kind of job, the task, writes for all three (task.go). A port has one task at a time, the latest state wins,
// and what fails is retried. The record says what is unfinished, and [Tracker.Resume] goes on from there.
//
// A task writes the attachment's record in the state directory first, then syncs it (package portsync) and creates Events.
// Last, it releases a lease that the ADD got and the guest doesn't use. That RELEASE is sent from the bridge, since
// port security restricts the guest's port to the other address. The daemon resolves the next hop from a MAC address of
// its own, so that the guest's frames still reach the guest.
//
// Three files take a plain ACK from the wire to the annotation:
//
//  1. ports.go: handleObservation gets the frame from the watcher, and finds its port.
//  2. port.go: applySighting passes it to [guestlease.Next], and plans a task for the effects.
//  3. task.go: runTask writes the record, syncs the attachment and creates the Events.
//
// tracker.go begins and ends the watch. The other files hold the features below, which leave such an ACK as it is.
//
// # Changes of the address
//
// Where a guest may choose its address, its ARP from a new address lifts the port's restriction to one address, so that
// OVN receives the guest's next ARP. The controller decides, and the node reads that decision from the annotation. A
// guest that gets a second lease keeps its first address for as long as it answers ARP for it (claim.go).
//
// # Renewal
//
// The node keeps a lease for a guest or station that uses its address. Package guestlease decides when to check a lease, and what
// the answers mean. renewal.go runs those checks as jobs, and has the two ways to a server.
// renewal_servers.go connects the ports with package dhcpservers, and renewal_reports.go describes their clients for reports.
// provisional.go finds the leases that no guest has used, which a DEL releases. decline.go declines a lease whose address the
// controller rejects. search.go finds a lease that a guest has got while no daemon watched it.
//
// # Adoption
//
// On a network with ranges that are open to adoption, sightings of addresses that aren't leased go to the port's
// [adoption.Port] instead. adoption.go passes them on, runs its checks, and plans the writes of its claims. The
// watcher's state only learns that the guest has an adopted IPv4 address, which binds the port without a lease.
// sources.go finds addresses that the guest uses without ARP, and adoption_lease.go gives up a lease that the
// node keeps for a guest which doesn't need it.
//
// # Stations
//
// If a NIC may have further stations, what its port hears from other MAC addresses goes to a [stations.NIC]
// (stations.go). Each station is a further port of the watcher on the same interface.
//
// # Several NICs on one NAD
//
// sharing.go decides which NIC owns an address that the guest uses on several, and detour.go finds the NIC on which the guest
// accepts an address's packets.
//
// # Failover
//
// An adopted address or a station moves here from another VM once that VM no longer answers for it (takeover.go).
//
// # Migration
//
// The port of a migration's target is watched from the ADD on, for the frames by which a guest announces itself
// ([watcher.Announces]). Usually the port is on standby: OVN already forwards for it, and the node only has to announce the
// guest (migration.go). The [Tracker] also writes migration.arrived into the annotation, for which any other port
// has to wait. It takes the NIC's addresses from the annotation, and follows the guest
// from there. A NIC that is new in the target has no lease to take over. It is followed from the ADD on, but its guest
// is absent ([watcher.State.Absent]) until the arrival, as in a pod that has not started yet. A NIC that
// comes from another plugin or link is awaited like any other, with the lease that the ADD has found from the node's own port.
//
// For each MAC address of the NIC, the node then sends ARP requests for a next hop, or else router solicitations
// (announce.go). OVN drops them while the port is disabled, so the first answer shows that the port is enabled and that the
// switches have learned the new location. Until then the node repeats them for some minutes, even after a restart. It uses
// ARP because that passes policies which deny everything, while RARP doesn't.
//
// With learn: off and no ipam.answer, the node waits for KubeVirt's report of the arrival if the VM has a virtual function
// or comes from another cluster. The source cluster keeps its port until the source pod completes, because any host could
// forge frames from the guest's new location.
//
// # Guests that OVN answers
//
// OVN's own DHCP responder answers a guest that sends from no address, or from the port's current one. A guest that
// renews another address gets its NAK from the node, through the node's end of its veth pair. A guest's DECLINE is
// passed on to the Keeper (nativedhcp.go).
package guest

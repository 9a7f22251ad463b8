// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package guestlease decides whether a guest or station keeps the address of a lease that it doesn't renew itself.
//
// A lease is stored as the flags of a [watcher.State]. [StandingOf] reduces them to one [standing.Standing], and [Next] applies an
// event. The table has the next standing for an ordinary lease. "." is no change, and "-" can't happen. A test compares the table
// with the code. Where a cell has alternatives, testdata/states.txt shows which flags decide.
//
//	event      None     Unconfirmed      InForce   Overdue  Rejected  Void     Lapsed     GivenUp
//	ACK        InForce  InForce          .         InForce  InForce   InForce  InForce    InForce
//	ARP        .        InForce/Overdue  .         .        .         .        .          .
//	DISCOVER   .        .                .         .        .         .        .          .
//	NAK        .        Void             Rejected  Void     .         .        .          .
//	RELEASE    .        Void             Void      Void     Void      .        .          .
//	DECLINE    .        None             None      None     None      None     .          .
//	expiry     .        .                Overdue   .        Void      .        .          .
//	renewed    -        InForce          .         InForce  InForce   InForce  InForce    InForce
//	kept       -        InForce/Overdue  .         .        InForce   Overdue  .          .
//	refused    -        ./Lapsed         .         Lapsed   InForce   Lapsed   .          Lapsed
//	ignored    -        ./Lapsed         .         Lapsed   InForce   Lapsed   .          Lapsed
//	conflict   -        ./Lapsed         ./Lapsed  Lapsed   Lapsed    Lapsed   .          Lapsed
//	unused     -        ./None           ./Lapsed  Lapsed   GivenUp   GivenUp  ./GivenUp  .
//	migration  .        .                .         .        .         .        ./None     ./None
//
// The first six events are frames at the guest's port. "expiry" is the end of both the server's lease and the one that the guest was
// given. The events from "renewed" to "unused" are the results of a check, in which the node asks the guest, the server and other hosts:
//
//   - renewed: A server has sent the node an ACK.
//   - kept: The guest uses the address, and its server is silent.
//   - refused, ignored: The server has sent the node a NAK, or it answers other clients but not this one.
//   - conflict: Another host answers ARP for the address.
//   - unused: The guest has stopped using the address.
//
// An ACK for another address begins another lease. If the guest stays with the former one, [Returned] brings that back as refused.
//
// [FirstState] makes the state of a new port, and podapi.MigratedState reads one from an entry. From then on only [Next] changes it,
// also for what the node itself does, such as [Planned] and [Arrived]. A test in test/imports finds code that bypasses Next.
//
// [Client.Due] says when a check begins: at the rebinding time (T2), soon after a DISCOVER, a NAK or a RELEASE, and when the guest
// uses a lapsed address. [Checker.Run] asks the questions that decideLease chooses, and [Client.Finish] turns the answers into an event.
// After a restart or a migration, a [Search] finds an ACK that the node has missed.
// The rules do no I/O: plan.go says when to check, and rule.go what the answers mean.
package guestlease

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package ovsdb keeps sessions with OVSDB servers. A session is one connection, with a copy of tables
// as generated models, or in a smaller form (Table.Pack). It is never repaired: the first error ends it, and the next session starts
// without rows. A message that doesn't fit, such as the change of a row that isn't there, is such an error.
//
// # Why the connection is our own
//
// libovsdb's packages model, mapper and updates decode the rows. Its client is used only where a host
// program has one already (Host), for three reasons:
//
//   - Its calls can outlive their context: a write to a server that has stopped reading blocks, and Close with it.
//   - It has no monitor_cond_change, by which sbdb selects its rows.
//   - Its cache copies a set three times when one element changes. Here a large set is not part of the
//     row (Table.LargeSet), so a change costs the same at any size.
//
// # Order
//
// One goroutine reads. It applies a whole message and tells the followers before it reads the next. So
// followers hear of all changes, in the server's order, and the server waits for a slow one. ovsdb-server
// sends what a transaction changes before its reply (ovsdb-server(7), 4.1.5), so the copy has the changes
// when Commit returns. A row is replaced, never changed: readers need no copy, and must not write to it.
//
// # Which server
//
// A session follows the server's database _Server, and ends as soon as the server loses the lead, its
// cluster or its relay source (selection.go). Every 5 seconds it makes an empty write, which finds a server
// that hangs or has become a backup. Each step of a dial and each transaction has a time limit. The pause
// between sessions grows from 0.1 to 10 seconds, and starts over after a session that outlasted it.
package ovsdb

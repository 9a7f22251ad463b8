// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package reconcile runs the background work on a node's attachments: one queue, and a table of checks.
//
// A [Check] compares one aspect of an attachment with what it should be, corrects it, and returns when it is next due.
// It also becomes due when the attachment's pod changes ([Reconciler.OnPodUpdate]), when a periodic survey finds work
// for it ([Reconciler.Survey]), and when another component asks for it ([Reconciler.Schedule]).
//
// The queue keeps only the earliest time for each check of an attachment, and no reason. So a check has to work from
// the present state, and to ask again for any later run that it still needs.
//
// Each check has a limit of its own on the attachments that it works on at once. A check that hangs on the API server
// or on a DHCP server therefore delays other checks only for the attachments whose locks it holds. A check that waits
// for a lock, as during a long ADD, delays nobody.
package reconcile

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package derived has the result of a derivation: the rows that a group should have, and the edits, reads and writes
// that the controller has to make for it.
package derived

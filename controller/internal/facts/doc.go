// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package facts tracks which computations depend on which values, so that nobody has to list that.
//
// A fact is a value in a [Map] or an [Index]. A derivation is a function that runs under a key in a [Graph]. Each fact
// that it reads records it as a reader. When the fact changes, the derivation becomes due, and the Graph's owner runs it
// again. What a derivation computes can be a fact for others.
//
// [Map.Peek] reads without a dependency. [Map.DependOn] records one without a read, for a derivation that only has to
// wait for something. [Graph.Passed] makes a derivation depend on the time.
//
// Nothing here is safe for concurrent use.
package facts

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package derivation has what all derivations share: the types of package facts, keyed by groups of rows, and [Failures],
// which contains panics and remembers the work that has failed.
package derivation

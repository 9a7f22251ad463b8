// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package netdev contains netlink helpers: it finds links, keeps the node's IP stack away from them, repeats
// interrupted dumps, and converts between the address types of net and net/netip.
package netdev

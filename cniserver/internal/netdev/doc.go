// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package netdev has netlink helpers: it finds, mutes and isolates links, repeats interrupted dumps, and converts
// between the address types of net and net/netip.
package netdev

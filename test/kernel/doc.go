// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package kernel runs tests of other packages in an emulated machine that has one of Debian's kernels. There, labs use
// the kernel's datapath of Open vSwitch with offloads, as nearly all real nodes do, and the product's packet filters,
// nftables rules and netlink calls meet an old and a new kernel.
//
// The machine has neither a disk nor a NIC. Its root is the host's, read-only, so it runs the host's OVN, dnsmasq and
// tools. The tests and the product's commands are compiled on the host.
package kernel

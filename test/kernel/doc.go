// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package kernel runs tests of other packages in an emulated machine that has one of Debian's kernels. There, labs use
// the kernel's datapath of Open vSwitch with offloads, as nearly all real nodes do, and the product's packet filters,
// nftables rules and netlink calls meet an old and a new kernel.
//
// The machine has neither a disk nor a NIC. Its root is the host's, read-only, so it runs the host's OVN, dnsmasq and
// tools. The tests and the product's commands are compiled on the host.
//
// TestKernelDatapath runs a few cases on Linux 6.12 and the pinned OVN, as part of "make test-system".
//
// "make test-kernel" runs the cases in cases_lab_test.go on both kernels, and fails if a test is skipped or missing. It
// can also run some cases on one kernel, or any tests of one package. Of test/tools, the machine has only the CNI
// plugins.
//
//	make test-kernel KERNEL=5.10 RUN=Uplink
//	make test-kernel PKG=./test/e2e RUN='^TestLeaseLost$'
//
// When the product gets a new packet filter, nftables rule or kind of netlink request, add its test to the cases. If
// that needs another kernel module, name it in test/kernel.sh. Tests with the build tag "kernel" run only here.
package kernel

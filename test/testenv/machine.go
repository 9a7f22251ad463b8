// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

// MachineNetnsEnv is the environment variable with the path of the first network namespace of test/kernel's emulated
// machine. Only that namespace has the sysctls of the whole kernel. It is never set on a real host.
const MachineNetnsEnv = "TEST_MACHINE_NETNS"

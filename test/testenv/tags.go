// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

// Tags are the build tags of all tests and of the programs that they run. Each other set of tags would compile most
// packages once more. The Makefile's TEST_TAGS is the same.
const Tags = "grpcnotrace,faultinjection"

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package testenv is what the test runner, test/run, and the tests agree on: the traits that decide where a test runs,
// where a failed test keeps its logs, and how many labs run at a time. It uses only the standard library, so that the
// runner compiles in seconds.
package testenv

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package testenv is what the test runner, test/run, and the tests agree on: where a failed test keeps its logs, how
// many labs run at a time, and which tests need the programs of test/tools. It uses only the standard library, so
// that the runner compiles in seconds.
package testenv

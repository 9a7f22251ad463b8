// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package seed

import (
	"os"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// Count returns how many of its cases a generated test runs: a fifth, or all of them with TEST_CASES=all, as in
// "make test-long". CI doesn't repeat a test that calls Count or Each with the race detector.
func Count(all int) int {
	if os.Getenv(testenv.CasesEnv) == "all" {
		return all
	}
	return (all + 4) / 5
}

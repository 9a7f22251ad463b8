// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package seed

import "testing"

// Count returns how many of its cases a property test runs: all of them, or a fifth with go test -short.
// "make test" runs all cases. The race detector makes each case several times slower, and all cases start the same
// goroutines, so the runs with the race detector pass -short.
func Count(all int) int {
	if testing.Short() {
		return (all + 4) / 5
	}
	return all
}

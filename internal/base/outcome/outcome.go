// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package outcome has the result of a test that may not have run.
package outcome

// Result is the result of one test.
type Result int

// These are the results.
const (
	Untested Result = iota
	Passed
	Failed
)

// Of returns the result of a test that has run.
func Of(passed bool) Result {
	if passed {
		return Passed
	}
	return Failed
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package duetime compares the times at which work is due. The zero Time stands for never.
package duetime

import "time"

// Earliest returns the first of the times that are not zero, or the zero Time if there is none.
func Earliest(times ...time.Time) (first time.Time) {
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

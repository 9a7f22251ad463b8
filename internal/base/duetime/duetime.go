// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package duetime compares the times at which work is due. The zero Time stands for never.
package duetime

import (
	"slices"
	"time"
)

// Earliest returns the first of the times that are not zero, or the zero Time if there is none.
func Earliest(times ...time.Time) (first time.Time) {
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

// IsDue reports whether a time has come.
func IsDue(now, at time.Time) bool { return !at.IsZero() && !now.Before(at) }

// Latest returns the last of one or more times. Here, the zero Time is the earliest.
func Latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

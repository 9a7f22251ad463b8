// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"math"
	"regexp"
)

// floors has, by unit, the smallest difference between two builds that a user could notice. A smaller one is no reason to
// change code, however large the ratio is. Counts, rates and the costs of a single frame or lease have no floor.
var floors = map[string]float64{"ms": 5, "s": 0.005, "MiB": 5}

// firstUnit matches a figure up to the unit of its first number, as in "3.0 / 5.0 ms, CPU 2 s".
var firstUnit = regexp.MustCompile(`^[-+0-9., /]+ ([^ ,;]+)`)

// unitOf returns the unit of a figure's first number, or "" if it has none.
func unitOf(figure string) string {
	match := firstUnit.FindStringSubmatch(figure)
	if match == nil {
		return ""
	}
	return match[1]
}

// describeDifference returns the difference between two builds, with a remark if it is below its unit's floor.
func describeDifference(difference float64, unit string) string {
	floor, hasFloor := floors[unit]
	switch {
	case !hasFloor:
		return fmt.Sprintf("%+.2f", difference)
	case math.Abs(difference) < floor:
		return fmt.Sprintf("%+.2f %s, negligible", difference, unit)
	}
	return fmt.Sprintf("%+.2f %s", difference, unit)
}

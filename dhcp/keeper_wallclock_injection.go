//go:build faultinjection

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"os"
	"time"
)

var wallClockFile = os.Getenv("OVN_DHCP_IPAM_WALL_CLOCK")

// wallClock returns the time of the node's wall clock, shifted by the duration in the file that the environment
// variable OVN_DHCP_IPAM_WALL_CLOCK names. Tests use that to set the clock. Without such a file there is no shift.
func wallClock() time.Time {
	if wallClockFile == "" {
		return time.Now()
	}
	text, _ := os.ReadFile(wallClockFile)
	ahead, _ := time.ParseDuration(string(text)) // 0 for no text
	return time.Now().Add(ahead)
}

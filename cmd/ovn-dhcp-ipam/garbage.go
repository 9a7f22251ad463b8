// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"runtime/debug"
)

// These are the daemons' values of GOGC: how much garbage a heap may have, in percent of what is in use. Go's default is 100.
const (
	// The controller's heap is large, and a change makes little garbage.
	controllerGCPercent = 30
	// With the default, the dhcp daemon would collect every few dozen calls, in the middle of a burst. Its server gives the
	// memory back after the burst.
	dhcpGCPercent = 200
)

// limitGarbage sets GOGC, unless the environment has a value of its own.
func limitGarbage(percent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}

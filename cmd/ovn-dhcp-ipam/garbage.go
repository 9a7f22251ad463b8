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
	// Go counts global variables as being in use. The tables of gopacket, which the command capture needs, have 5 MiB, and so
	// about double the garbage that the node daemon's small heap may have.
	nodeGCPercent = 50
)

// limitGarbage sets GOGC, unless the environment has a value of its own.
func limitGarbage(percent int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(percent)
	}
}

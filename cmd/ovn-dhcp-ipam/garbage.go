// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"runtime/debug"
)

// controllerGCPercent is how much garbage the controller's heap may have beside what is in use. With Go's 100, its
// memory would be twice what it needs, while a change makes little garbage.
const controllerGCPercent = 30

// limitGarbage sets controllerGCPercent, unless the environment has a value of its own.
func limitGarbage() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(controllerGCPercent)
	}
}

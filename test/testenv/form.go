// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import (
	"os"
	"slices"
	"strings"
)

// InterconnectEnv is the environment variable with the end-to-end tests that run in the form interconnect: the names of
// top-level tests, separated by spaces, or "all".
const InterconnectEnv = "TEST_INTERCONNECT"

// WantsInterconnect reports whether InterconnectEnv selects a test or subtest.
func WantsInterconnect(test string) bool {
	selected := strings.Fields(os.Getenv(InterconnectEnv))
	topLevel, _, _ := strings.Cut(test, "/")
	return slices.Contains(selected, "all") || slices.Contains(selected, topLevel)
}

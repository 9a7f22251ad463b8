// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package testenv

import (
	"os"
	"testing"
)

// InterconnectEnv is the environment variable that says which end-to-end tests run in the form interconnect: "all", or
// with "auto" those to which the form matters. Without it, none does.
const InterconnectEnv = "TEST_INTERCONNECT"

// WantsInterconnect reports whether InterconnectEnv selects a test's site. matters says whether the site has several
// nodes or an API server, and names no form of its own.
func WantsInterconnect(t testing.TB, matters bool) bool {
	t.Helper()
	switch value := os.Getenv(InterconnectEnv); value {
	case "":
		return false
	case "auto":
		return matters || Has(t, Interconnect)
	case "all":
		return true
	default:
		t.Fatalf("%s=%q is neither empty, auto nor all", InterconnectEnv, value)
		return false
	}
}

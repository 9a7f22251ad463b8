// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import "testing"

func TestVersionLine(t *testing.T) {
	for built, want := range map[string]string{
		"(devel)":                            "ovn-dhcp-ipam (devel) go1.26.0 (source " + sourceVersion + ")",
		"v0.0.0-20260101000000-0123456789ab": "ovn-dhcp-ipam v0.0.0-20260101000000-0123456789ab go1.26.0 (source " + sourceVersion + ")",
		sourceVersion:                        "ovn-dhcp-ipam " + sourceVersion + " go1.26.0",
	} {
		if got := versionLine(built, "go1.26.0"); got != want {
			t.Errorf("versionLine(%q) = %q, want %q", built, got, want)
		}
	}
}

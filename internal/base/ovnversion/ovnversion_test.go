// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovnversion

import "testing"

func TestBackports(t *testing.T) {
	for version, want := range map[string]bool{
		"23.09.6": false, "24.03.7": false, "24.03.8": true, "24.03.10": true, "24.09.3": false, "25.03.2": false, "25.03.3": true,
		"25.09.2-14.el9fdp": false, "25.09.3-1.fc43": true, "26.03.0": true, "26.03.90": true, "26.09.0": true,
	} {
		if has, lacks := VirtualARP.IsIn(version), VirtualARP.IsMissingIn(version); has != want || lacks == want {
			t.Errorf("%s has the change: %t, lacks it: %t", version, has, lacks)
		}
	}
	for _, version := range []string{"", "unknown", "25.09.90"} {
		if VirtualARP.IsIn(version) || VirtualARP.IsMissingIn(version) {
			t.Errorf("%q is known to have or to lack the change", version)
		}
	}
}

func TestMessagesNameOnlyReleases(t *testing.T) {
	if got, want := VirtualARP.String(), "24.03.8, 25.03.3, 25.09.3 and 26.03.0"; got != want {
		t.Errorf("a message lists %q, want %q", got, want)
	}
	if VirtualARP.IsMissingIn("24.09.4") {
		t.Error("a build of the branch 24.09 is said to lack the change")
	}
}

func TestFaults(t *testing.T) {
	for version, want := range map[string]bool{
		"": false, "25.03.3": false, "25.09.0": true, "25.09.3-2.el9": true, "25.09.4-1.el9": false, "26.03.1-5.fc44": true, "26.03.2": false, "26.09.0": false,
	} {
		if got := LostPortGroup.IsIn(version); got != want {
			t.Errorf("%q has the fault: %t", version, got)
		}
	}
	for version, want := range map[string]bool{"2.17.9": false, "3.0.4": true, "3.1.2-57.el9": true, "3.1.3": false, "3.2.2": true, "3.3.0": false} {
		if got := ConntrackAbort.IsIn(version); got != want {
			t.Errorf("Open vSwitch %q has the fault: %t", version, got)
		}
	}
}

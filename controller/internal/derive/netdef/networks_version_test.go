// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import "testing"

func TestLacksAnnouncementOption(t *testing.T) {
	for version, want := range map[string]bool{
		"":                      false,
		"23.03.1-20.27.0-70.6":  true,
		"24.03.7-20.33.0-76.8":  true,
		"24.03.8-20.33.0-76.8":  false,
		"24.03.10-20.33.0-76.8": false,
		"26.03.2-21.8.0-82.9":   false,
	} {
		if got := lacksAnnouncementOption(version); got != want {
			t.Errorf("version %q lacks the option: %t, want %t", version, got, want)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"testing"

	"github.com/vishvananda/netlink"
)

func TestIsPolicer(t *testing.T) {
	for filter, want := range map[netlink.Filter]bool{
		&netlink.MatchAll{}:                         true,
		&netlink.GenericFilter{FilterType: "basic"}: true,
		&netlink.Flower{}:                           false,
		&netlink.U32{}:                              false,
	} {
		if got := isPolicer(filter); got != want {
			t.Errorf("%s: got %v, want %v", filter.Type(), got, want)
		}
	}
}

func TestIsUnpoliced(t *testing.T) {
	for device, want := range map[string]bool{"lo": true, "no-such-device": false} {
		if got := isUnpoliced(device); got != want {
			t.Errorf("%s: got %v, want %v", device, got, want)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"
)

func TestMTUWithoutGatewayNamesPeer(t *testing.T) {
	for passes, want := range map[int]bool{0: false, 1500: true} {
		if got := withoutGateway(netip.MustParseAddr("192.0.2.1"), passes).Message(); strings.Contains(got, "measured with 192.0.2.1") != want {
			t.Errorf("%d bytes: got %q", passes, got)
		}
	}
}

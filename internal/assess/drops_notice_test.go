// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"
)

func TestNoticeHasTheStepThatNeedsNoGrant(t *testing.T) {
	for reason, want := range map[DropReason]string{
		DropVirtualMAC: "VRRP: remove use_vmac, use_vmac_addr and vmac_xmit_base",
		DropForeignMAC: "send from 02:00:00:00:00:01",
		DropDHCPServer: "turn that service off",
	} {
		d := withDropFrom(reason, "10.1.192.9").Node.Drops[0]
		d.Samples[0].SourceMAC = "00:00:5e:00:01:33"
		d.Facts.Port.MAC = "02:00:00:00:00:01"
		d.Facts.Port.VirtualIPs = []netip.Addr{d.Samples[0].Source}
		if _, message := DropNotice(d); !strings.Contains(message, want) {
			t.Errorf("%s: got %q, want %q in it", reason, message, want)
		}
	}
}

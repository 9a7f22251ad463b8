// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
)

func TestNoticeHasTheStepThatNeedsNoGrant(t *testing.T) {
	for reason, want := range map[droprules.DropReason]string{
		droprules.DropVirtualMAC: "VRRP: remove use_vmac, use_vmac_addr and vmac_xmit_base",
		droprules.DropForeignMAC: "send from 02:00:00:00:00:01",
		droprules.DropDHCPServer: "turn that service off",
	} {
		d := withDropFrom(reason, "10.1.192.9").Node.Drops[0]
		d.Samples[0].SourceMAC = "00:00:5e:00:01:33"
		d.Facts.Port.MAC = "02:00:00:00:00:01"
		d.Facts.Port.VirtualIPs = []netip.Addr{d.Samples[0].Source}
		if _, message := droprules.DropNotice(d); !strings.Contains(message, want) {
			t.Errorf("%s: got %q, want %q in it", reason, message, want)
		}
	}
}

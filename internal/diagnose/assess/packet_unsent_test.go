// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// TestPingIsNotBlamedOnTheCabling has a gateway that has just answered the pod's ARP request.
func TestPingIsNotBlamedOnTheCabling(t *testing.T) {
	for unsent, causes := range map[string]string{UnsentFirewall: "pod-firewall", UnsentAddress: "pod-address", UnsentOther: "", "": "unknown"} {
		e := healthy()
		e.Node.Gateway = &evidence.Reply{From: []netip.Addr{netip.MustParseAddr("10.1.192.1")}, MAC: "02:00:00:00:00:aa"}
		e.Node.Echo = &evidence.Reply{Error: "any wording", Unsent: unsent}
		echo := Packets(*e)[1]
		echo.Followed = leaves
		r := CheckPacket(echo)
		if causeNamesOf(r.Finding) != causes || strings.Contains(r.Advice(), "cabling") || strings.Contains(r.Message(), "leaves OVN") != (unsent == "") {
			t.Errorf("unsent %q: got %+v, want causes %q", unsent, r.Row(), causes)
		}
	}
}

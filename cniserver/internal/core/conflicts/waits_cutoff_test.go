// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestNewClientWaitsForNodeWhoseVLANIsBack has an entry that still says that the site is unreachable.
func TestNewClientWaitsForNodeWhoseVLANIsBack(t *testing.T) {
	now, server := time.Now(), netip.MustParseAddr("192.0.2.2")
	for test, want := range map[entryproblem.ServerTest]bool{entryproblem.ServerAnswers: true, entryproblem.ServerSilent: false} {
		h := GuestHolder{
			Entry: podnet.Entry{
				Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")},
				DHCP:  podnet.DHCPStatus{State: podnet.StateBound, Server: server, Expires: now.Add(-time.Minute)},
			},
			Problems: []entryproblem.Problem{
				{Reason: podevent.DHCPLeaseOverdue, DHCP: entryproblem.DHCPHistory{ServerTest: test}}, {Reason: podevent.SiteUnreachable},
			},
		}
		if got := h.IsAboutToYield(now, server, func() time.Duration { return 0 }); got != want {
			t.Errorf("after the test result %q, the new client waits: %t, want %t", test, got, want)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestInheritedLeaseIsUnchanged renews a lease that a migration's target has read from the source's entry. What the
// entry leaves out or fills in is no change, while a new setting is one.
func TestInheritedLeaseIsUnchanged(t *testing.T) {
	var a state.Attachment
	a.VM = "vm"
	a.Answered = true
	a.MTU = 1500
	for name, set := range map[string]func(*dhcp.Lease){
		"no MTU":              func(l *dhcp.Lease) { l.MTU = 0 },
		"a smaller MTU":       func(l *dhcp.Lease) { l.MTU = 1400 },
		"too large an MTU":    func(l *dhcp.Lease) { l.MTU = 9000 },
		"a route on the link": func(l *dhcp.Lease) { l.Routes = []dhcp.Route{{Dst: netip.MustParsePrefix("203.0.113.0/24")}} },
		"too many routes": func(l *dhcp.Lease) {
			for i := range podnet.MaxAnswerRoutes + 1 {
				dst := netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", i))
				l.Routes = append(l.Routes, dhcp.Route{Dst: dst, Gateway: netip.MustParseAddr("192.0.2.253")})
			}
		},
		"too many DNS servers": func(l *dhcp.Lease) {
			for i := range podnet.MaxAnswerAddrs + 1 {
				l.DNS = append(l.DNS, netip.AddrFrom4([4]byte{198, 51, 100, byte(i + 1)}))
			}
		},
		"too long a search list": func(l *dhcp.Lease) {
			for _, letter := range "abcde" {
				l.Search = append(l.Search, strings.Repeat(string(letter), 60))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			lease := cnitest.Lease("192.0.2.10")
			lease.MTU = a.MTU
			set(&lease)
			inherited := podapi.LeaseFromEntry(podapi.LeasedEntry(a, lease, nil), time.Time.UTC)
			if reason, message := describeLeaseChangeFor(a, inherited, lease); reason != "" {
				t.Errorf("the same lease gives %s: %s", reason, message)
			}
			lease.MTU = 1300
			if _, message := describeLeaseChangeFor(a, inherited, lease); !strings.Contains(message, "now has MTU 1300;") {
				t.Errorf("another MTU gives %q", message)
			}
		})
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const asksPool = `"ip_addresses":[],"static":{"virtual_ranges":["192.0.2.64-192.0.2.127"]}`

func poolGrant() string { return networkGrant(1, "10-192.0.2.19", "0/24", "[ns]", "[ns, peer]") }

func TestRangeOfVirtualIPsIsShared(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	withGrants(t, "", func(b *grantBench) {
		for n := range 32 {
			b.change(entryPod("ns", n, asksPool))
			b.wantAnswer("ns", fmt.Sprint("p", n), "granted")
		}
		if got, want := b.port("shared", "ns.net_ns_p1").PortSecurity[0], "0a:00:00:00:00:01 0.0.0.0 192.0.2.64/26"; got != want {
			b.t.Errorf("port security is %q, want %q", got, want)
		}
		b.wantStatus("g1", "64/189 Granted")
		b.wantProblem("with all members", "")
		b.change(entryPod("peer", 40, asksPool))
		b.wantAnswer("peer", "p40", "192.0.2.64 is in use by pod ns/")
		b.change(entryPod("ns", 41, edited(asksOwn, "2.10", "2.100")))
		b.wantAnswer("ns", "p41", "192.0.2.100 is in use by pod ns/")
		b.change(entryPod("ns", 42, edited(hasLease, "2.10", "2.100")))
		if got := b.port("leased", "ns.net_ns_p42").PortSecurity[0]; strings.Contains(got, "192.0.2.100") {
			b.t.Errorf("a lease from the shared range has the port security %q", got)
		}
	}, fixture.NAD, poolGrant())
}

func TestRejectedRangesOfVirtualIPs(t *testing.T) {
	for want, objects := range map[string][]string{
		"192.0.2.64 is outside the static ranges": {networkGrant(1)},
		"192.0.2.100 is in use by pod peer/p2":    {poolGrant(), entryPod("peer", 2, edited(hasLease, "2.10", "2.100"))},
		"192.0.2.99 is the gateway's address":     {edited(poolGrant(), "2.19", "2.99")},
	} {
		withGrants(t, "", func(b *grantBench) {
			b.change(entryPod("ns", 1, asksPool))
			b.wantAnswer("ns", "p1", want)
			if grant, _ := b.proposalFor("p1"); strings.Contains(want, "outside") && !strings.Contains(grant, `"192.0.2.64-192.0.2.127"`) {
				b.t.Errorf("the proposal is %q", grant)
			}
		}, append(objects, fixture.NAD)...)
	}
}

func TestSiblingsShareRangeAsPrefix(t *testing.T) {
	const hasPool = `"ip_addresses":["192.0.2.2/24"],"static":{"grant":{},"virtual_ranges":["192.0.2.64-192.0.2.127"]}`
	startBench(t, func(b *bench) {
		for port, want := range map[string]string{
			"ns.net_ns_p2":   "0a:00:00:00:00:02 192.0.2.2 192.0.2.64/26 192.0.2.3",
			"ns.net.1_ns_p2": "0a:00:00:00:00:03 192.0.2.3 192.0.2.2 192.0.2.64/26",
		} {
			if got := b.port("with a sibling", port).PortSecurity[0]; got != want {
				b.t.Errorf("port security is %q, want %q", got, want)
			}
		}
		if rules := b.rules(); !strings.Contains(rules, "192.0.2.64/26") {
			b.t.Errorf("no ACL names the range by its prefix:\n%s", rules)
		}
	}, fixture.NAD, withSecondNIC(entryPod("ns", 2, hasPool), "0a:00:00:00:00:03", `"192.0.2.3/24"`))
}

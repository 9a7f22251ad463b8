// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func grantOfRoles(roles string) string {
	return networkGrant(1, "adoption: {enabled: true}", "privileges: {roles: ["+roles+"]}")
}

func TestRequestForFurtherRole(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		b.wantAnswer("ns", "p1", "may not have the role DHCPServer: its roles are [DHCPRelay]")
		b.wantAnswer("ns", "p1", "namespaces: ['ns'], privileges: {roles: [DHCPServer]}")
		if acls := b.routerACLs(); len(acls) > 0 {
			t.Errorf("the rejected pod has the ACLs %q", acls)
		}
	}, fixture.NAD, grantOfRoles("DHCPRelay"), entryPod("ns", 1, `"ip_addresses":[],"static":{"appliance":{"roles":["DHCPRelay","DHCPServer"]}}`))
}

// TestServerAnswersOnlyFromOwnAddress has a guest whose port security allows all addresses at first.
func TestServerAnswersOnlyFromOwnAddress(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		wantACL := func(when, text string, want bool) {
			if acls := strings.Join(b.routerACLs(), "\n"); strings.Contains(acls, text) != want {
				t.Errorf("%s, the port has these ACLs:\n%s", when, acls)
			}
		}
		const answers = "ip4.src == {192.0.2.1/32} && (udp.dst==68"
		wantACL("without an address", "udp.dst==68", false)
		b.change(asAppliance(fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound)))
		wantACL("with an address", answers, true)

		b.change(grantOfRoles("DHCPRelay"))
		b.wantProblem("after the withdrawal", "keeps its privileges only until its next start")
		wantACL("after the withdrawal", answers, true)
		b.change(asAppliance(fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateBound)))
		wantACL("after a new request", "udp.dst==68", false)
	}, fixture.NAD, grantOfRoles("DHCPServer"), asAppliance(fixture.VM("p1", mac1, "", podnet.StateOpen)))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"regexp"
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
		if grant, _ := b.proposalFor("p1"); !strings.Contains(grant, `"privileges":{"roles":["DHCPServer"]}`) {
			b.t.Errorf("the proposal is %q", grant)
		}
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

// clientOfServer returns a pod with a lease from 192.0.2.5, and with the gateway 192.0.2.1.
func clientOfServer() string {
	return edited(entryPod("peer", 9, gatewayClient), `"broadcast":true`, `"broadcast":true,"server":"192.0.2.5"`)
}

// serverGrant gives the namespace ns the role DHCPServer, and lets it adopt some addresses.
func serverGrant(addresses string) string {
	return edited(gatewayGrant(), "[Gateway]", "[DHCPServer]", "192.0.2.10-192.0.2.19", addresses)
}

func TestServerIsImportedBeforeClients(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		master, backup := b.startFirewall("ns", 1), b.startFirewall("ns", 2)
		master.adopt(11)
		master.adopt(5)
		backup.adopt(12)
		b.change(clientOfServer())
		acls := strings.Join(b.routerACLs(), "\n")
		if !regexp.MustCompile(`allow .*arp.spa == \{[^}]*192\.0\.2\.5\b`).MatchString(acls) {
			b.t.Errorf("no ACL lets the server's open port send ARP:\n%s", acls)
		}
		backup.takeOver(5)
		backup.wantAdopted(12, 5)
	}, fixture.NAD, serverGrant("192.0.2.2-192.0.2.19"))
}

func TestServerIsImportedAfterClients(t *testing.T) {
	const remedy = "the role DHCPServer, and a range of only this address"
	withGrants(t, "", func(b *grantBench) {
		inWideRange := b.startFirewall("ns", 1)
		inWideRange.claim(5)
		inWideRange.wantRejected(remedy)

		b.change(serverGrant("192.0.2.5"))
		for _, g := range []adopter{b.startAdopter("ns", 2), b.startFirewall("peer", 3)} {
			g.claim(5)
			g.wantRejected(remedy)
		}
		server := b.startFirewall("ns", 4)
		server.adopt(5)
		server.wantAdopted(5)
	}, fixture.NAD, clientsGrant(), serverGrant("192.0.2.2-192.0.2.19"), clientOfServer())
}

func TestServerCannotAdoptGateway(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		g := b.startFirewall("ns", 1)
		g.claim(5)
		g.wantRejected("needs the role Gateway")
	}, fixture.NAD, serverGrant("192.0.2.5"), edited(clientOfServer(), `"192.0.2.1"`, `"192.0.2.5"`))
}

func TestAdvertisementsPassEgressPolicies(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		b.wantAnswer("ns", "p1", "granted")
		for _, rows := range b.derivedRows() {
			for _, acl := range rows.ACLs {
				if acl.Options["apply-after-lb"] == "true" && acl.Match == `inport == "`+port1+`" && nd_ra` {
					return
				}
			}
		}
		b.t.Errorf("none of these ACLs allows advertisements in the stage of egress policies: %q", b.routerACLs())
	}, edited(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp","ipv6":"slaac"`), grantOfRoles("IPv6Router"), entryPod("ns", 1, staticFields(allPrivileges[1:])))
}

// TestDHCPServerAnswersARPItself checks that OVN doesn't answer for the hosts by which a node tells whether it is cut off.
func TestDHCPServerAnswersARPItself(t *testing.T) {
	for role, want := range map[string]string{"DHCPServer": "true", "DHCPRelay": ""} {
		withGrants(t, "", func(b *grantBench) {
			if got := b.port(role, port1).Options["disable_arp_nd_rsp"]; got != want {
				t.Errorf("with the role %s, disable_arp_nd_rsp is %q, want %q", role, got, want)
			}
		}, fixture.NAD, grantOfRoles(role), asAppliance(fixture.Pod("p1", mac1, "192.0.2.1/24")))
	}
}

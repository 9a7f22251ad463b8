// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

const (
	allPrivileges  = `,"appliance":{"all":true}`
	ownGateway     = `"addresses":["192.0.2.1"]`
	virtualGateway = `"addresses":["192.0.2.10"],"virtual_ips":["192.0.2.1"]`
	gatewayClient  = `"ip_addresses":["192.0.2.200/24"],"gateway_ips":["192.0.2.1"]`
)

// clientsGrant gives both namespaces a range that contains its gateway.
func clientsGrant() string {
	return networkGrant(1, "gateway: 192.0.2.19", "gateway: 192.0.2.1", "2.10-", "2.1-", "[ns]", "[ns, peer]")
}

// gatewayGrant lets the namespace ns be that gateway.
func gatewayGrant() string {
	return networkGrant(2, "gateway: 192.0.2.19", "gateway: 192.0.2.1", "true}", "true, addressesPerNIC: 2}\n  privileges: {roles: [Gateway]}")
}

func staticFields(request string) string { return `"ip_addresses":[],"static":{` + request + "}" }

func (b *bench) startFirewall(namespace string, n int) adopter {
	return b.startAdopter(namespace, n, `"ip_addresses":[]`, staticFields(allPrivileges[1:]))
}

func TestRequestsForGateway(t *testing.T) {
	const denied = "is the gateway's address: to be the gateway"
	for name, c := range map[string]struct {
		namespace, request, want string
		hasRoute                 bool
	}{
		"static":            {"ns", ownGateway + allPrivileges, "granted", false},
		"virtual":           {"ns", virtualGateway + allPrivileges, "granted", false},
		"role by name":      {"ns", ownGateway + `,"appliance":{"roles":["Gateway"]}`, "granted", false},
		"another address":   {"ns", `"addresses":["192.0.2.10"]` + allPrivileges, "granted", true},
		"without the role":  {"ns", ownGateway, denied, false},
		"another namespace": {"peer", virtualGateway + allPrivileges, denied, false},
		"another gateway":   {"ns", `"addresses":["192.0.2.39"]` + allPrivileges, denied, false},
	} {
		t.Run(name, func(t *testing.T) {
			withGrants(t, "", func(b *grantBench) {
				b.change(entryPod(c.namespace, 1, staticFields(c.request)))
				b.wantAnswer(c.namespace, "p1", c.want)
				answer := adopter{b: &b.bench, namespace: c.namespace, name: "p1"}.entry().Static
				if answer.Granted() && answer.Grant.Gateway.IsValid() != c.hasRoute {
					b.t.Errorf("the pod has the gateway %v", answer.Grant.Gateway)
				}
			}, fixture.NAD, clientsGrant(), gatewayGrant(), strings.ReplaceAll(networkGrant(3), "192.0.2.1", "192.0.2.3"))
		})
	}
}

func TestProposedGrantAllowsGateway(t *testing.T) {
	for _, request := range []string{ownGateway + allPrivileges, virtualGateway + `,"appliance":{"roles":["Gateway"],"virtual_macs":["00:00:5e:00:01:33"]}`} {
		withGrants(t, "", func(b *grantBench) {
			b.change(entryPod("ns", 1, staticFields(request)))
			refusal := adopter{b: &b.bench, namespace: "ns", name: "p1"}.entry().Static.Refusal
			proposal, found := b.proposalFor("p1")
			if !found {
				b.t.Fatalf("%q proposes no grant", refusal)
			}
			b.change(proposal)
			b.change(entryPod("ns", 2, staticFields(request)))
			b.wantAnswer("ns", "p2", "granted")
		}, fixture.NAD, clientsGrant())
	}
}

func TestGatewayIsAdopted(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		for _, g := range []adopter{b.startAdopter("ns", 1), b.startFirewall("peer", 2)} {
			g.claim(1)
			g.wantRejected("the gateway's address")
		}
		master, backup := b.startFirewall("ns", 3), b.startFirewall("ns", 4)
		master.adopt(11)
		master.adopt(1)
		backup.adopt(12)
		backup.takeOver(1)
		master.wantAdopted(11)
		backup.wantAdopted(12, 1)
		b.wantStatus("g2", "3/8 Granted")

		backup.stop()
		b.change(edited(gatewayGrant(), "[Gateway]", "[gateway]"))
		b.wantRecords("1 ns/vm4 stopped", "11 ns/vm3", "12 ns/vm4 stopped")
		b.change(gatewayGrant())
		if got := b.startFirewall("ns", 4).entry().Adoption; !got.Grants(hostAddr(1)) {
			b.t.Errorf("the restarted firewall has %v", got.Addrs())
		}
	}, fixture.NAD, clientsGrant(), gatewayGrant(), entryPod("peer", 9, gatewayClient))
}

func TestRouterOfLeasesNeedsRole(t *testing.T) {
	withGrants(t, "", func(b *grantBench) {
		g := b.startFirewall("ns", 1)
		g.claim(1)
		g.wantRejected("needs the role Gateway")
	}, fixture.NAD, edited(clientsGrant(), ", gateway: 192.0.2.1", ""), entryPod("peer", 9, gatewayClient))
}

func TestInvalidGatewayGrants(t *testing.T) {
	for gateway, want := range map[string]string{"": "needs a range with a gateway", "192.0.2.255": "is the broadcast address"} {
		withGrants(t, "", func(b *grantBench) {
			b.wantStatus("g2", want)
		}, fixture.NAD, edited(gatewayGrant(), "gateway: 192.0.2.1", fmt.Sprintf("gateway: %q", gateway)))
	}
}

// TestRoleGivesOnlyNamedGateways has leases with two routers. The grant names one, and has the other in its range.
func TestRoleGivesOnlyNamedGateways(t *testing.T) {
	otherClient := entryPod("peer", 8, `"ip_addresses":["192.0.2.201/24"],"gateway_ips":["192.0.2.15"]`)
	otherClient = edited(otherClient, `"broadcast":true`, `"server":"192.0.2.16"`)
	for virtual, want := range map[string]string{
		"192.0.2.1":  "granted",
		"192.0.2.15": "virtual IP 192.0.2.15 is the gateway of other workloads",
		"192.0.2.16": "granted", // a firewall can also be the DHCP server
	} {
		withGrants(t, "", func(b *grantBench) {
			b.change(entryPod("ns", 1, staticFields(`"virtual_ips":["`+virtual+`"]`+allPrivileges)))
			b.wantAnswer("ns", "p1", want)
		}, fixture.NAD, gatewayGrant(), otherClient, entryPod("peer", 9, gatewayClient))
	}
}

// TestGatewayInsideOtherRange has a firewall adopt the gateway, which lies in the open range of another grant.
func TestGatewayInsideOtherRange(t *testing.T) {
	for name, replacements := range map[string][]string{
		"for no namespace": {"namespaces: [ns, peer]", "namespaceSelector: {matchLabels: {team: none}}", "1-192.0.2.19", "1-192.0.2.9"},
		"with a limit":     {"true}", "true, addressesPerNamespace: 1}", "1-192.0.2.19", "1-192.0.2.2"},
	} {
		t.Run(name, func(t *testing.T) {
			withGrants(t, "", func(b *grantBench) {
				if name == "with a limit" {
					b.startAdopter("ns", 2).adopt(2)
				}
				b.startFirewall("ns", 1).adopt(1)
			}, fixture.NAD, edited(clientsGrant(), replacements...), gatewayGrant())
		})
	}
}

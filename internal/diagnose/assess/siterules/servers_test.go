// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

func offerFrom(server, mac, offer, gateway string) evidence.Server {
	router, _ := netip.ParseAddr(gateway) // "" stands for none.
	return evidence.Server{Address: netip.MustParseAddr(server), MAC: mac, Offer: netip.MustParsePrefix(offer), Gateway: router}
}

// TestSecondServer has a server that appears beside the site's, whose gateway answers.
func TestSecondServer(t *testing.T) {
	site := offerFrom("10.1.0.2", "02:00:00:00:00:02", "10.1.0.100/24", "10.1.0.1")
	const mac = "02:00:00:00:00:09"
	for name, test := range map[string]struct {
		second                          evidence.Server
		hasDeadGateway, isRouted        bool
		wantsAdvice, wantsLeaseRejected bool
	}{
		"failover partner":               {second: offerFrom("10.1.0.3", mac, "10.1.0.100/24", "10.1.0.1")},
		"split scope on the gateway":     {second: offerFrom("10.1.0.1", mac, "10.1.0.200/24", "10.1.0.1")},
		"anycast relay":                  {second: offerFrom("10.1.0.2", mac, "10.1.0.100/24", "10.1.0.1")},
		"superscope":                     {second: offerFrom("10.2.0.2", mac, "10.2.0.100/24", "10.2.0.1")},
		"superscope on one host":         {second: offerFrom("10.2.0.2", site.MAC, "10.2.0.100/24", "10.2.0.2")},
		"relayed scope without gateway":  {second: offerFrom("10.9.0.2", mac, "10.2.0.100/24", ""), hasDeadGateway: true},
		"new router that reaches it":     {second: offerFrom("10.2.0.1", mac, "10.2.0.100/24", "10.2.0.1"), isRouted: true, wantsAdvice: true},
		"home router":                    {second: offerFrom("192.168.1.1", mac, "192.168.1.100/24", "192.168.1.1"), wantsAdvice: true, wantsLeaseRejected: true},
		"home router in the subnet":      {second: offerFrom("10.1.0.9", mac, "10.1.0.200/24", "10.1.0.9"), wantsAdvice: true, wantsLeaseRejected: true},
		"host-only network of a desktop": {second: offerFrom("192.168.56.2", mac, "192.168.56.100/24", ""), hasDeadGateway: true, wantsAdvice: true, wantsLeaseRejected: true},
		"server of another network":      {second: offerFrom("10.2.0.2", mac, "10.2.0.100/24", "10.2.0.1"), hasDeadGateway: true, wantsLeaseRejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			if j := JudgeOffers([]evidence.Server{site, test.second}); (j.Reason != "") != test.wantsAdvice {
				t.Errorf("the offers give %+v", j)
			}
			r := Rivalry{Lease: test.second, Other: site, Seniority: Later, IsNewcomer: true, LacksGateway: test.hasDeadGateway, AreRouted: test.isRouted, OtherGatewayAnswers: true}
			if p := RivalryProblem(r); (p.Reason != "") != test.wantsLeaseRejected || p.AtRisk {
				t.Errorf("its lease gives %+v", p)
			}
			for _, seniority := range []Seniority{Earlier, Together, Later} {
				if p := RivalryProblem(Rivalry{Lease: site, Other: test.second, Seniority: seniority, LacksGateway: true, OtherGatewayAnswers: true}); p.Reason != "" {
					t.Errorf("the site's lease gives %+v", p)
				}
			}
		})
	}
}

// TestWeakEvidenceIsNoOutage has a lease from a router that was heard later than another one.
func TestWeakEvidenceIsNoOutage(t *testing.T) {
	first := offerFrom("10.1.0.1", "02:00:00:00:00:01", "10.1.0.100/24", "10.1.0.1")
	inSubnet := offerFrom("10.1.0.2", "02:00:00:00:00:02", "10.1.0.200/24", "10.1.0.2")
	foreign := offerFrom("10.2.0.1", "02:00:00:00:00:02", "10.2.0.100/24", "10.2.0.1")
	for name, test := range map[string]struct {
		r                     Rivalry
		wantsProblem, isARisk bool
	}{
		"one missed offer":        {r: Rivalry{Lease: inSubnet}},
		"newcomer in the subnet":  {r: Rivalry{Lease: inSubnet, IsNewcomer: true, IsRouteUntested: true}, wantsProblem: true},
		"ping without a reply":    {r: Rivalry{Lease: foreign}, wantsProblem: true},
		"no ping":                 {r: Rivalry{Lease: foreign, IsRouteUntested: true}, wantsProblem: true, isARisk: true},
		"no gateway for the ping": {r: Rivalry{Lease: foreign, IsRouteUntested: true, LacksGateway: true}, wantsProblem: true},
	} {
		test.r.Other = first
		test.r.Seniority = Later
		if p := RivalryProblem(test.r); (p.Reason != "") != test.wantsProblem || p.AtRisk != test.isARisk {
			t.Errorf("%s: got %+v", name, p)
		}
	}
}

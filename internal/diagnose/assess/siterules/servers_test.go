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
		"superscope":                     {second: offerFrom("10.2.0.2", mac, "10.2.0.100/24", "10.2.0.1"), isRouted: true},
		"separate gateway that answers":  {second: offerFrom("10.2.0.2", mac, "10.2.0.100/24", "10.2.0.1"), wantsLeaseRejected: true},
		"dead gateway in the subnet":     {second: offerFrom("10.1.0.8", mac, "10.1.0.200/24", "10.1.0.9"), hasDeadGateway: true, wantsLeaseRejected: true},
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
			if p := RivalryProblem(r); (p.Reason != "") != test.wantsLeaseRejected || p.AtRisk != test.wantsLeaseRejected || p.IsOwn != test.wantsLeaseRejected {
				t.Errorf("its lease gives %+v", p)
			}
			r = Rivalry{Lease: site, Other: test.second, Seniority: Earlier, AreRouted: test.isRouted, OtherGatewayAnswers: !test.hasDeadGateway}
			if p := RivalryProblem(r); p.Reason != "" {
				t.Errorf("the site's lease gives %+v", p)
			}
		})
	}
}

// TestBlameNeedsEvidence has a lease from a router, and the offer of another server whose gateway answers.
func TestBlameNeedsEvidence(t *testing.T) {
	router := offerFrom("10.1.0.1", "02:00:00:00:00:01", "10.1.0.100/24", "10.1.0.1")
	inSubnet := offerFrom("10.1.0.2", "02:00:00:00:00:02", "10.1.0.200/24", "10.1.0.2")
	foreign := offerFrom("10.2.0.1", "02:00:00:00:00:02", "10.2.0.100/24", "10.2.0.1")
	separate := offerFrom("10.2.0.2", "02:00:00:00:00:02", "10.2.0.100/24", "10.2.0.1")
	relayed := offerFrom("10.9.0.2", "02:00:00:00:00:02", "10.2.0.100/24", "10.2.0.1")
	for name, test := range map[string]struct {
		r                     Rivalry
		wantsRisk, wantsBlame bool
	}{
		"one missed offer in the subnet":     {r: Rivalry{Other: inSubnet, Seniority: Later}},
		"newcomer in the subnet":             {r: Rivalry{Other: inSubnet, Seniority: Later, IsNewcomer: true}, wantsRisk: true, wantsBlame: true},
		"later":                              {r: Rivalry{Other: foreign, Seniority: Later}, wantsRisk: true, wantsBlame: true},
		"later, for known clients only":      {r: Rivalry{Other: foreign, Seniority: Later, IsNewcomer: true, LaterIsSelective: true}, wantsRisk: true},
		"earlier":                            {r: Rivalry{Other: foreign, Seniority: Earlier}},
		"earlier than one for known clients": {r: Rivalry{Other: foreign, Seniority: Earlier, LaterIsSelective: true}, wantsRisk: true},
		"together":                           {r: Rivalry{Other: foreign}, wantsRisk: true},
		"together, and gone":                 {r: Rivalry{Other: foreign, IsServerGone: true}},
		"together with a separate gateway":   {r: Rivalry{Other: separate}, wantsRisk: true},
		"together with a relay":              {r: Rivalry{Other: relayed}, wantsRisk: true, wantsBlame: true},
		"earlier than a relay":               {r: Rivalry{Other: relayed, Seniority: Earlier}, wantsRisk: true},
	} {
		test.r.Lease = router
		test.r.OtherGatewayAnswers = true
		if p := RivalryProblem(test.r); (p.Reason != "") != test.wantsRisk || p.AtRisk != test.wantsRisk || p.IsOwn != test.wantsBlame {
			t.Errorf("%s: got %+v", name, p)
		}
	}
}

// TestTwoWorkingRoutersInOneSubnet has two servers that each name another router.
func TestTwoWorkingRoutersInOneSubnet(t *testing.T) {
	first := offerFrom("10.1.0.2", "02:00:00:00:00:02", "10.1.0.100/24", "10.1.0.1")
	second := offerFrom("10.1.0.8", "02:00:00:00:00:08", "10.1.0.200/24", "10.1.0.9")
	homeRouter := offerFrom("10.1.0.9", "02:00:00:00:00:09", "10.1.0.200/24", "10.1.0.9")
	for name, test := range map[string]struct {
		r                      Rivalry
		wantsAdvice, wantsRisk bool
	}{
		"together":         {r: Rivalry{Lease: second}},
		"one missed offer": {r: Rivalry{Lease: second, Seniority: Later}},
		"newcomer":         {r: Rivalry{Lease: second, Seniority: Later, IsNewcomer: true}, wantsAdvice: true},
		"dead router":      {r: Rivalry{Lease: second, LacksGateway: true}, wantsRisk: true},
		"home router":      {r: Rivalry{Lease: homeRouter}, wantsRisk: true},
	} {
		test.r.Other = first
		test.r.OtherGatewayAnswers = true
		if p := RivalryProblem(test.r); p.Advisory != test.wantsAdvice || p.AtRisk != test.wantsRisk || (p.Reason != "") != (p.Advisory || p.AtRisk) {
			t.Errorf("%s: got %+v", name, p)
		}
	}
}

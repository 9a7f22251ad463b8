// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package granttext

import (
	"fmt"
	"net/netip"
)

// GatewayNeeds is the remedy for a workload that is denied the address of a gateway.
const GatewayNeeds = "to be the gateway, a workload needs the role Gateway and the annotation ovn-dhcp-ipam/appliance (docs/guides/gateway.md)"

// GatewayRemedy returns GatewayNeeds, followed by the proposal with a gateway.
func (p Proposal) GatewayRemedy(gateway netip.Addr) string {
	p.Gateways = []netip.Addr{gateway}
	return GatewayNeeds + "; " + p.Advice()
}

func (p Proposal) gatewayRanges() (ranges []string) {
	for _, a := range p.Gateways {
		address := "GATEWAY"
		if a.IsValid() {
			address = scalar(a.String())
		}
		subnet := p.subnet(func(subnet netip.Prefix) bool { return subnet.Contains(a) })
		ranges = append(ranges, fmt.Sprintf("{addresses: %s, subnet: %s, gateway: %[1]s}", address, subnet))
	}
	return ranges
}

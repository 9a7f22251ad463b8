// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package granttext

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var powerOfRole = map[podnet.ApplianceRole]string{
	podnet.RoleDHCPServer: "give other hosts their addresses, gateway and DNS servers",
	podnet.RoleDHCPRelay:  "request and release leases in the name of other hosts",
	podnet.RoleIPv6Router: "divert the IPv6 traffic of other hosts",
	podnet.RoleGateway:    "receive the traffic that other hosts send to the gateway",
}

// Risk says in a clause which power over other hosts the proposal's privileges give. It returns "" if there are none.
func (p Proposal) Risk() string {
	roles := slices.Clone(p.Roles)
	if len(p.Gateways) > 0 && !p.HasRole(podnet.RoleGateway) {
		roles = append(roles, podnet.RoleGateway)
	}
	var powers []string
	for _, role := range roles {
		powers = append(powers, cmp.Or(powerOfRole[role], "serve other hosts as "+string(role)))
	}
	if len(p.RoutedPrefixes) > 0 {
		widestFirst := slices.SortedStableFunc(slices.Values(p.RoutedPrefixes), func(a, b netip.Prefix) int { return a.Bits() - b.Bits() })
		powers = append(powers, "pose as any host in "+plaintext.FirstFew(podnet.Texts(widestFirst), 4))
	}
	if len(p.VirtualMACs) > 0 {
		powers = append(powers, "take the traffic of another router with the same virtual MAC address")
	}
	if p.Stations > 0 {
		powers = append(powers, "take further leases from the shared pool")
	}
	if len(powers) == 0 {
		return ""
	}
	return fmt.Sprintf("any workload in namespace %s can then %s", p.Namespace, strings.Join(powers, ", and "))
}

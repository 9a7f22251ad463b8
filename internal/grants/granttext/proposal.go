// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package granttext names and writes the NetworkGrants that commands and messages propose.
package granttext

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Proposal is the smallest grant that allows what a workload has tried. The controller sends it to the trace command.
type Proposal struct {
	Network   string       `json:"network"`
	Namespace string       `json:"namespace"`
	Addrs     []netip.Addr `json:"addrs,omitempty"`
	// Gateways are the addresses that the workload needs the role Gateway for. The zero Addr stands for an unknown one.
	Gateways []netip.Addr `json:"gateways,omitempty"`
	// Adoption opens the addresses to adoption.
	Adoption bool `json:"adoption,omitempty"`
	// AddressesPerNIC is how many addresses a NIC may adopt. Up to 1, it is left to the default.
	AddressesPerNIC int `json:"addressesPerNIC,omitempty"`
	podnet.Privileges
	// AuditedLabels, if there are any, select the pods that get audit mode.
	AuditedLabels map[string]string `json:"auditedLabels,omitempty"`
	// Subnets are the known subnets of the network.
	Subnets []netip.Prefix `json:"subnets,omitempty"`
	// Routers are the known gateways of the network. Each range names the first one in its subnet.
	Routers []netip.Addr `json:"-"`
}

// These stand for values that aren't known. The API server rejects them.
const unknownSubnet, unknownGateway = "SUBNET", "GATEWAY"

// Object returns the NetworkGrant, and the placeholders in it that a person has to replace.
func (p Proposal) Object() (object map[string]any, placeholders []string) {
	text, _ := json.Marshal(p.spec()) // It has only strings and numbers.
	var spec map[string]any
	_ = json.Unmarshal(text, &spec)
	for _, placeholder := range []string{unknownGateway, unknownSubnet} {
		if strings.Contains(string(text), `"`+placeholder+`"`) {
			placeholders = append(placeholders, placeholder)
		}
	}
	metadata := map[string]any{"name": Name(p.Network+"-"+p.Namespace, string(text))}
	return map[string]any{"apiVersion": "ovn-dhcp-ipam.io/v1alpha1", "kind": "NetworkGrant", "metadata": metadata, "spec": spec}, placeholders
}

func (p Proposal) spec() v1alpha1.NetworkGrantSpec {
	spec := v1alpha1.NetworkGrantSpec{
		Network: v1alpha1.NetworkReference{Name: p.Network}, Namespaces: []string{p.Namespace}, Ranges: p.ranges(), Privileges: p.WrittenPrivileges(),
	}
	for _, routed := range p.RoutedPrefixes {
		subnet := p.subnet(func(subnet netip.Prefix) bool { return subnet.IsValid() && subnet.Addr().Is6() == routed.Addr().Is6() })
		if !slices.Contains(spec.Subnets, subnet) {
			spec.Subnets = append(spec.Subnets, subnet)
		}
	}
	if p.Adoption {
		spec.Adoption = &v1alpha1.Adoption{Enabled: true}
	}
	if p.Adoption && p.AddressesPerNIC > 1 {
		spec.Adoption.AddressesPerNIC = int32(p.AddressesPerNIC)
	}
	if len(p.AuditedLabels) > 0 {
		spec.PortSecurity = v1alpha1.PortSecurityAudit
		spec.PodSelector = &metav1.LabelSelector{MatchLabels: p.AuditedLabels}
	}
	return spec
}

func (p Proposal) ranges() (ranges []v1alpha1.AddressRange) {
	for _, span := range addrspan.Of(p.Addrs) {
		subnet := p.subnet(func(subnet netip.Prefix) bool { return subnet.Contains(span.First) && subnet.Contains(span.Last) })
		ranges = append(ranges, v1alpha1.AddressRange{Addresses: span.String(), Subnet: subnet, Gateway: p.routerIn(subnet)})
	}
	for _, gateway := range p.Gateways {
		address := unknownGateway
		if gateway.IsValid() {
			address = gateway.String()
		}
		subnet := p.subnet(func(subnet netip.Prefix) bool { return subnet.Contains(gateway) })
		ranges = append(ranges, v1alpha1.AddressRange{Addresses: address, Subnet: subnet, Gateway: address})
	}
	return ranges
}

// routerIn returns the gateway of an IPv4 subnet, or "".
func (p Proposal) routerIn(subnet v1alpha1.Subnet) string {
	prefix, _ := netip.ParsePrefix(string(subnet)) // A placeholder contains no address.
	if i := slices.IndexFunc(p.Routers, prefix.Contains); i >= 0 && prefix.Addr().Is4() {
		return p.Routers[i].String()
	}
	return ""
}

// SubnetsWithoutGateway returns the subnet of each IPv4 range that names no gateway.
func (p Proposal) SubnetsWithoutGateway() (subnets []string) {
	for _, r := range p.ranges() {
		if r.Gateway == "" && !strings.Contains(r.Addresses, ":") {
			subnets = append(subnets, string(r.Subnet))
		}
	}
	return subnets
}

// WrittenPrivileges returns the privileges as a grant and a pod's annotation have them, or nil for none.
func (p Proposal) WrittenPrivileges() *v1alpha1.Privileges {
	if p.IsEmpty() && len(p.Gateways) == 0 {
		return nil
	}
	privileges := &v1alpha1.Privileges{RoutedPrefixes: podnet.Texts(p.RoutedPrefixes), VirtualMACs: p.VirtualMACs, Stations: int32(p.Stations)}
	for _, role := range p.Roles {
		privileges.Roles = append(privileges.Roles, string(role))
	}
	if len(p.Gateways) > 0 && !p.HasRole(podnet.RoleGateway) {
		privileges.Roles = append(privileges.Roles, string(podnet.RoleGateway))
	}
	return privileges
}

// subnet returns the first subnet that fits.
func (p Proposal) subnet(fits func(netip.Prefix) bool) v1alpha1.Subnet {
	if i := slices.IndexFunc(p.Subnets, fits); i >= 0 {
		return v1alpha1.Subnet(p.Subnets[i].String())
	}
	return unknownSubnet
}

// SubnetsOf returns the subnets of the link that an attachment's addresses show.
func SubnetsOf(own []netip.Prefix) (subnets []netip.Prefix) {
	for _, p := range own {
		if p.Addr().IsGlobalUnicast() && !podnet.SubnetOf(p).IsSingleIP() {
			subnets = append(subnets, podnet.SubnetOf(p))
		}
	}
	return subnets
}

var word = regexp.MustCompile(`[a-z0-9]+`)

// Name returns a valid name that begins with the words of prefix. It ends with a hash of the grant's spec, so that
// applying a proposal replaces no other grant.
func Name(prefix, spec string) string {
	words := word.FindAllString(fmt.Sprintf("%.100s", strings.ToLower(prefix)), -1)
	return strings.Join(append(words, fmt.Sprintf("%.3x", sha256.Sum256([]byte(spec)))), "-")
}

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

// GatewayNeeds is the remedy for a workload that is denied the address of a gateway.
const GatewayNeeds = "to be the gateway, a workload needs the role Gateway and the annotation ovn-dhcp-ipam/appliance (docs/guides/appliances.md)"

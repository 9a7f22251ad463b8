// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package granttext

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Proposal is the smallest grant that allows what a workload has tried.
type Proposal struct {
	Network, Namespace string
	// Addrs may have the zero Addr for an address that isn't known.
	Addrs []netip.Addr
	// Gateways are the addresses that the workload needs the role Gateway for. The zero Addr stands for an unknown one.
	Gateways []netip.Addr
	// Adoption opens the addresses to adoption.
	Adoption bool
	// AddressesPerNIC is how many addresses a NIC may adopt. Up to 1, it is left to the default.
	AddressesPerNIC int
	// Privileges may have the zero Prefix for a routed prefix that isn't known.
	podnet.Privileges
	// Subnets are the known subnets of the network.
	Subnets []netip.Prefix
}

// Advice returns the proposal as the last clause of a message.
func (p Proposal) Advice() string { return "after a review, this would allow it: " + p.String() }

// String returns the NetworkGrant as one line of YAML. A value that isn't known is a word in capitals.
func (p Proposal) String() string {
	var ranges, subnets, prefixes []string
	for _, span := range addrspan.Of(p.Addrs) {
		subnet := p.subnet(func(subnet netip.Prefix) bool { return subnet.Contains(span.First) && subnet.Contains(span.Last) })
		ranges = append(ranges, fmt.Sprintf("{addresses: %s, subnet: %s}", spanOr(span, "ADDRESS"), subnet))
	}
	for _, routed := range p.RoutedPrefixes {
		subnets = append(subnets, p.subnet(func(subnet netip.Prefix) bool { return subnet.Addr().Is6() == routed.Addr().Is6() }))
		prefixes = append(prefixes, prefixOr(routed, "PREFIX"))
	}
	slices.Sort(subnets)
	spec := slices.Concat(
		[]string{fmt.Sprintf("network: {name: '%s'}, namespaces: ['%s']", cmp.Or(p.Network, "NETWORK"), p.Namespace)},
		field("ranges: [%s]", append(ranges, p.gatewayRanges()...)),
		p.adoption(),
		field("subnets: [%s]", slices.Compact(subnets)),
		field("privileges: {%s}", slices.Concat(field("routedPrefixes: [%s]", prefixes), p.macPrivileges(), p.roles())),
	)
	text := strings.Join(spec, ", ")
	return fmt.Sprintf("{apiVersion: ovn-dhcp-ipam.io/v1alpha1, kind: NetworkGrant, metadata: {name: %s}, spec: {%s}}", Name(p.Network+"-"+p.Namespace, text), text)
}

func (p Proposal) macPrivileges() []string {
	var macs []string
	for _, mac := range p.VirtualMACs {
		macs = append(macs, scalar(mac))
	}
	fields := field("virtualMACs: [%s]", macs)
	if p.Stations > 0 {
		fields = append(fields, fmt.Sprint("stations: ", p.Stations))
	}
	return fields
}

func (p Proposal) roles() []string {
	var names []string
	for _, role := range p.Roles {
		names = append(names, string(role))
	}
	if len(p.Gateways) > 0 && !p.HasRole(podnet.RoleGateway) {
		names = append(names, string(podnet.RoleGateway))
	}
	return field("roles: [%s]", names)
}

func (p Proposal) adoption() []string {
	if !p.Adoption {
		return nil
	}
	if p.AddressesPerNIC > 1 {
		return []string{fmt.Sprintf("adoption: {enabled: true, addressesPerNIC: %d}", p.AddressesPerNIC)}
	}
	return []string{"adoption: {enabled: true}"}
}

// subnet returns the first subnet that fits.
func (p Proposal) subnet(fits func(netip.Prefix) bool) string {
	if i := slices.IndexFunc(p.Subnets, fits); i >= 0 {
		return scalar(p.Subnets[i].String())
	}
	return "SUBNET"
}

func spanOr(span addrspan.Span, placeholder string) string {
	if !span.First.IsValid() {
		return placeholder
	}
	return scalar(span.String())
}

func prefixOr(p netip.Prefix, placeholder string) string {
	if !p.IsValid() {
		return placeholder
	}
	return scalar(p.String())
}

// field returns the one field with these elements, or no field if there are none.
func field(format string, elements []string) []string {
	if len(elements) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, strings.Join(elements, ", "))}
}

// scalar returns an address as a YAML value. Single quotes survive in a message that a container runtime quotes.
func scalar(address string) string {
	if strings.Contains(address, ":") {
		return "'" + address + "'"
	}
	return address
}

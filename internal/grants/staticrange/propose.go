// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Propose returns the grant that a namespace lacks for a request. ok is false if no grant would help, or if it would
// give away another namespace's address.
func (l List) Propose(network, namespace string, request *podnet.Static) (p granttext.Proposal, ok bool) {
	p = granttext.Proposal{Network: network, Namespace: namespace, Subnets: l.Appliances.subnets(nil)}
	for _, r := range l.Ranges {
		p.Subnets = append(p.Subnets, r.Subnet)
	}
	ranges := l.Ranges.ForRequest(namespace, request)
	for _, a := range request.All() {
		if _, err := ranges.find(namespace, a); err == nil {
			continue
		}
		if request.RequestsRole(podnet.RoleGateway) && l.Ranges.isGateway(a) && !l.Ranges.isGrantedGateway(a) {
			p.Gateways = append(p.Gateways, a)
			continue
		}
		if l.Ranges.Contains(a) || l.Ranges.hasRole(a) {
			return p, false
		}
		p.Addrs = append(p.Addrs, a)
	}
	if request != nil && request.Appliance != nil {
		p.Privileges = beyond(request.Appliance.Privileges, l.Appliances.allowed(namespace, request.Virtual))
	}
	if p.HasRole(podnet.RoleGateway) && len(p.Gateways) == 0 {
		p.Gateways = []netip.Addr{{}} // the request doesn't show which gateway is meant
	}
	proposed := slices.Concat(p.Addrs, p.Gateways)
	withProposal := append(Appliances{{Privileges: p.Privileges, Namespaces: []string{namespace}}}, l.Appliances...)
	isOnLink := func(routed netip.Prefix) bool { return podnet.PrefixesCover(p.Subnets, routed) }
	if withProposal.checkOwners(p.VirtualMACs) != nil || slices.ContainsFunc(p.RoutedPrefixes, isOnLink) {
		return p, false
	}
	if len(p.VirtualMACs) > 0 && len(proposed) > 0 && len(request.Virtual) > 0 && !slices.Contains(proposed, request.Virtual[0]) {
		p.Addrs = append(p.Addrs, request.Virtual[0]) // A grant with ranges gives its MAC addresses only to their virtual IPs.
	}
	return p, len(proposed) > 0 || !p.IsEmpty()
}

// beyond returns the wanted privileges that are not allowed.
func beyond(wanted, allowed podnet.Privileges) podnet.Privileges {
	lacking := podnet.Privileges{
		RoutedPrefixes: slices.DeleteFunc(slices.Clone(wanted.RoutedPrefixes), func(p netip.Prefix) bool { return podnet.PrefixesCover(allowed.RoutedPrefixes, p) }),
		VirtualMACs:    slices.DeleteFunc(slices.Clone(wanted.VirtualMACs), func(mac string) bool { return slices.Contains(allowed.VirtualMACs, mac) }),
		Roles:          slices.DeleteFunc(slices.Clone(wanted.Roles), allowed.HasRole),
	}
	if wanted.Stations > allowed.Stations {
		lacking.Stations = wanted.Stations
	}
	return lacking
}

// CheckProposal returns an error if a proposal has addresses or privileges that no grant can give.
func CheckProposal(p granttext.Proposal) error {
	for _, a := range p.Addrs {
		if !a.IsGlobalUnicast() {
			return fmt.Errorf("%s is not a global unicast address", a)
		}
		for _, subnet := range p.Subnets {
			if role := (Range{Grant: podnet.Grant{Subnet: subnet}}).subnetRole(a); role != "" {
				return fmt.Errorf("%s is %s", a, role)
			}
		}
	}
	for _, routed := range p.RoutedPrefixes {
		if !routed.Addr().IsGlobalUnicast() {
			return fmt.Errorf("%s has no global unicast addresses", routed)
		}
	}
	return nil
}

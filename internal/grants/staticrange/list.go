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

// List is what the items of one network add up to.
type List struct {
	// Ranges includes those of void items, without namespaces, so that guests that choose their address stay out of them.
	Ranges     Ranges
	Appliances Appliances
	Void       []Item
	// auditing holds the items with audit mode, including void ones.
	auditing []*Item
}

// Merge adds up the items of one network.
func Merge(items []Item) List {
	return MergeInto(nil, Pointers(items))
}

// Pointers returns a pointer to each item.
func Pointers(items []Item) (pointers []*Item) {
	for i := range items {
		pointers = append(pointers, &items[i])
	}
	return pointers
}

// MergeInto is Merge for a caller that merges many items often. It overwrites buffer with the ranges if they fit.
func MergeInto(buffer Ranges, items []*Item) List {
	l := List{Ranges: slices.Grow(buffer[:0], len(items))}
	for _, it := range items {
		if it.AuditedPods != nil {
			l.auditing = append(l.auditing, it)
		}
		if it.Err != nil {
			l.Void = append(l.Void, *it)
			continue
		}
		l.Ranges = append(l.Ranges, it.Ranges...)
		l.Appliances = append(l.Appliances, it.Appliances...)
	}
	for _, it := range l.Void {
		l.protect(it)
	}
	return l
}

// protect adds the ranges and subnets of a void item for no namespace, except ranges that would harm a valid one.
func (l *List) protect(void Item) {
	for _, r := range void.Ranges {
		closed := Range{First: r.First, Last: r.Last, Grant: podnet.Grant{Subnet: r.Subnet}, void: true}
		if !slices.ContainsFunc(l.Ranges, closed.contradicts) && !l.Ranges.addressLostTo(closed, nil).IsValid() {
			l.Ranges = append(l.Ranges, closed)
		}
	}
	for _, rule := range void.Appliances {
		if rule.Range == nil {
			l.Appliances = append(l.Appliances, ApplianceRule{Subnet: rule.Subnet})
		}
	}
}

// Subnets returns the distinct subnets that the items name, those of ranges first.
func (l List) Subnets() (subnets []netip.Prefix) {
	add := func(subnet netip.Prefix) {
		if subnet.IsValid() && !slices.Contains(subnets, subnet) {
			subnets = append(subnets, subnet)
		}
	}
	for _, r := range l.Ranges {
		add(r.Subnet)
	}
	for _, rule := range l.Appliances {
		add(rule.Subnet)
	}
	return subnets
}

// NeedsRecords reports whether guests may have adopted addresses from the list.
func (l List) NeedsRecords() bool {
	return l.Ranges.AnyOpen() || slices.ContainsFunc(l.Void, func(it Item) bool { return it.unbounded || len(it.Ranges) > 0 })
}

// Closed returns the ranges that the list has from void items.
func (l List) Closed() Ranges {
	first := len(l.Ranges)
	for first > 0 && l.Ranges[first-1].void {
		first--
	}
	return l.Ranges[first:]
}

// Outline is the part of a List that concerns every namespace. What a namespace may have depends only on the Outline and on the
// items that name the namespace. Its Shares, and the result of Propose, depend on all items.
type Outline struct {
	// Links has a range for each distinct pair of subnet and gateway. These have no addresses, except for a granted gateway's.
	Links Ranges
	// Subnets holds those that the rules for appliances name.
	Subnets map[netip.Prefix]bool
	// MACOwners holds the sorted namespaces that have each virtual MAC address.
	MACOwners map[string][]string

	IsOpen, IsOpenForIPv4 bool // to adoption, in any range
	NeedsRecords          bool
	HasAuditMode          bool
}

// Outline returns the outline of a list.
func (l List) Outline() Outline {
	type link struct {
		subnet  netip.Prefix
		gateway netip.Addr
		access  gatewayAccess
	}
	o := Outline{Subnets: map[netip.Prefix]bool{}, MACOwners: map[string][]string{}, NeedsRecords: l.NeedsRecords(), HasAuditMode: len(l.auditing) > 0}
	seen := map[link]bool{}
	var previous link
	for i := range l.Ranges {
		r := &l.Ranges[i]
		o.IsOpen = o.IsOpen || r.Adoption != nil
		o.IsOpenForIPv4 = o.IsOpenForIPv4 || r.Adoption != nil && r.First.Is4()
		key := link{r.Subnet, r.Gateway, r.access}
		if i > 0 && key == previous {
			continue // Most ranges are on one link, and a comparison is cheaper than a lookup.
		}
		previous = key
		if !seen[key] {
			seen[key] = true
			o.Links = append(o.Links, r.asLink())
		}
	}
	for _, rule := range l.Appliances {
		o.Subnets[rule.Subnet] = true
		for _, mac := range rule.VirtualMACs {
			owners := append(o.MACOwners[mac], rule.Namespaces...)
			slices.Sort(owners)
			o.MACOwners[mac] = slices.Compact(owners)
		}
	}
	return o
}

func (r Range) asLink() Range {
	link := Range{Grant: podnet.Grant{Subnet: r.Subnet, Gateway: r.Gateway}, access: r.access}
	if r.access == gatewayGranted {
		link.First = r.First
		link.Last = r.Last
	}
	return link
}

// Propose returns the grant that a namespace lacks for a request. ok is false if no grant would help, or if it would
// give away another namespace's address.
func (l List) Propose(network, namespace string, request *podnet.Static) (p granttext.Proposal, ok bool) {
	p = granttext.Proposal{Network: network, Namespace: namespace, Subnets: l.Appliances.subnets(nil)}
	for _, r := range l.Ranges {
		p.Subnets = append(p.Subnets, r.Subnet)
	}
	ranges := l.Ranges.ForRequest(namespace, request)
	for _, a := range request.All() {
		if _, ok := ranges.find(namespace, a); ok {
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

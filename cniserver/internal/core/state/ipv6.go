// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// IPv6 is the IPv6 state of an attachment, as it is stored in the record.
type IPv6 struct {
	// Mode is one of podnet's IPv6 constants.
	Mode string `json:"mode"`
	// Addrs are the attachment's IPv6 addresses, sorted.
	Addrs []netip.Prefix `json:"addrs,omitempty"`
	// Gateways are the next hops of the pod's IPv6 default routes.
	Gateways []netip.Addr `json:"gateways,omitempty"`
	// Duplicates are addresses that the pod can't use, because another host has them.
	Duplicates []netip.Addr `json:"duplicates,omitempty"`
	// DNS and Search are the DNS configuration that a DHCPv6 server has given.
	DNS    []netip.Addr `json:"dns,omitempty"`
	Search []string     `json:"search,omitempty"`
	// Prefixes are those that routers have announced as on the link. They are not stored.
	Prefixes []netip.Prefix `json:"-"`
	// Withheld are addresses that the workload has set, but that nothing on the network covers. They are not stored.
	Withheld []netip.Addr `json:"-"`
	// Unpublished is set until Open vSwitch and the annotation have these addresses.
	Unpublished bool `json:"untold,omitempty"`
}

// MaxIPv6 is how many IPv6 addresses a pod can have. Its kernel generates as many by default (max_addresses), but
// routers can announce any number of prefixes.
const MaxIPv6 = 16

// Equal reports whether i and now are equal apart from Unpublished; nil stands for a pod without IPv6.
func (i *IPv6) Equal(now *IPv6) bool {
	if i == nil || now == nil {
		return i == now
	}
	return i.Mode == now.Mode && slices.Equal(i.Addrs, now.Addrs) && slices.Equal(i.Gateways, now.Gateways) &&
		slices.Equal(i.Duplicates, now.Duplicates) && slices.Equal(i.DNS, now.DNS) && slices.Equal(i.Search, now.Search)
}

// SetDNS sets the DNS configuration to that of a lease, as far as there is room for it in an annotation.
func (i *IPv6) SetDNS(lease dhcp.Lease) {
	i.DNS, i.Search = lease.DNS[:min(len(lease.DNS), MaxIPv6)], lease.Search[:min(len(lease.Search), MaxIPv6)]
}

// WithIPv6 returns an annotation entry with the attachment's IPv6 addresses, gateways and DNS configuration.
func (a Attachment) WithIPv6(e podnet.Entry) podnet.Entry {
	if a.IPv6 != nil {
		e.SetIPv6(a.IPv6.Addrs, a.IPv6.Gateways)
		e.DHCP.Resolver = nil
		if len(a.IPv6.DNS)+len(a.IPv6.Search) > 0 {
			e.DHCP.Resolver = &podnet.Resolver{DNS: a.IPv6.DNS, Search: a.IPv6.Search}
		}
	}
	return e
}

// FormatAddrs returns the attachment's addresses as a comma-separated list for Open vSwitch, or "" if there is none.
// leased is the address of its IPv4 lease, or the zero Prefix if there is none.
func (a Attachment) FormatAddrs(leased netip.Prefix) string {
	e := podnet.Entry{Adoption: a.Adoption}
	if leased.IsValid() {
		e.Addrs = append(e.Addrs, leased)
	}
	if a.IPv6 != nil {
		e.Addrs = append(e.Addrs, a.IPv6.Addrs...)
	}
	return strings.Join(podnet.Texts(e.AllAddrs()), ",")
}

// IPv6SubnetsOf returns the /64 prefixes of the global IPv6 addresses among addrs.
func IPv6SubnetsOf(addrs ...netip.Addr) (subnets []netip.Prefix) {
	for _, addr := range addrs {
		subnet := netip.PrefixFrom(addr, podnet.StaticIPv6Bits).Masked()
		if addr.Is6() && addr.IsGlobalUnicast() && !slices.Contains(subnets, subnet) {
			subnets = append(subnets, subnet)
		}
	}
	return subnets
}

// GrantedIPv6Subnets returns the IPv6 subnets that are on the attachment's link according to its grants.
func (a Attachment) GrantedIPv6Subnets() []netip.Prefix {
	var addrs []netip.Addr
	if a.Static.Granted() {
		addrs = a.Static.All()
	}
	if a.Adoption != nil {
		for _, r := range a.Adoption.Ranges {
			addrs = append(addrs, r.First, r.Last)
		}
	}
	subnets := IPv6SubnetsOf(addrs...)
	for _, p := range slices.Concat(a.Adoption.Addrs(), a.Static.Privileges().OnLink) {
		if p.Addr().Is6() {
			subnets = append(subnets, netip.PrefixFrom(p.Addr(), min(p.Bits(), podnet.StaticIPv6Bits)).Masked())
		}
	}
	return subnets
}

// LacksIPv6 reports whether the attachment is a plain pod's that has no IPv4, and no IPv6 address either.
func (a Attachment) LacksIPv6() bool { return !a.HasIPv4() && !a.IsVM() && len(a.IPv6.Addrs) == 0 }

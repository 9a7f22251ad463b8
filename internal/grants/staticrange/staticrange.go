// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package staticrange reads the ranges from which a cluster administrator lets namespaces take static addresses and
// virtual IPs, and the privileges of appliances, from NetworkGrants, an annotation and a flag. It decides what they allow.
package staticrange

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/granttext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Annotation is the annotation of a ClusterUserDefinedNetwork that has its ranges. Its copy on a NAD counts for
// nothing, since tenants may be able to write NADs.
const Annotation = "ovn-dhcp-ipam/static-ranges"

// Range is the addresses from First to Last, their settings, and who may use them.
type Range struct {
	First, Last netip.Addr
	podnet.Grant
	Namespaces []string
	// Adoption is nil unless the range is open to adoption.
	Adoption *Adoption
	// void marks the range of a void item in a List.
	void bool
	// access is zero unless the range is the address of a gateway that workloads may have.
	access gatewayAccess
}

func (r Range) span() addrspan.Span { return addrspan.Span{First: r.First, Last: r.Last} }

// Contains reports whether an address is in the range.
func (r Range) Contains(a netip.Addr) bool { return r.span().Contains(a) }

// String returns the range as it is written.
func (r Range) String() string { return r.span().String() }

// Prefixes returns the fewest prefixes that together are the range.
func (r Range) Prefixes() []netip.Prefix { return r.span().Prefixes() }

func (r Range) overlaps(other Range) bool { return r.Contains(other.First) || other.Contains(r.First) }

// contradicts reports whether two ranges give an address different settings.
func (r Range) contradicts(other Range) bool {
	otherGateway := r.Gateway.IsValid() && other.Gateway.IsValid() && r.Gateway != other.Gateway
	return r.overlaps(other) && (r.Subnet != other.Subnet || otherGateway)
}

// describeLink returns the settings that contradicts compares.
func (r Range) describeLink() string {
	if !r.Gateway.IsValid() {
		return r.Subnet.String()
	}
	return fmt.Sprintf("%s via %s", r.Subnet, r.Gateway)
}

// role returns what an address of the range's subnet is if no pod can have it; "" if one can.
func (r Range) role(a netip.Addr) string {
	if a == r.Gateway {
		return "the gateway's address"
	}
	return r.subnetRole(a)
}

// subnetRole is like role, but ignores the gateway.
func (r Range) subnetRole(a netip.Addr) string {
	switch {
	case r.Subnet.Bits() >= a.BitLen()-1: // RFC 3021
		return ""
	case a == r.Subnet.Addr():
		return "the address of the subnet " + r.Subnet.String()
	case a.Is4() && a == addrspan.LastOf(r.Subnet):
		return "the broadcast address of " + r.Subnet.String()
	}
	return ""
}

// reserved returns the addresses that have a role.
func (r Range) reserved() []netip.Addr {
	candidates := []netip.Addr{r.Gateway, r.Subnet.Addr(), addrspan.LastOf(r.Subnet)}
	return slices.DeleteFunc(candidates, func(a netip.Addr) bool { return !a.IsValid() || r.role(a) == "" })
}

// Ranges are those of one network. They may overlap, so that namespaces share some addresses and not others.
type Ranges []Range

// Contains reports whether an address is in any of the ranges.
func (all Ranges) Contains(a netip.Addr) bool {
	return slices.ContainsFunc(all, func(r Range) bool { return r.Contains(a) })
}

// Overlaps reports whether any of the ranges has an address of a prefix.
func (all Ranges) Overlaps(p netip.Prefix) bool {
	return slices.ContainsFunc(all, func(r Range) bool { return r.Contains(p.Addr()) || p.Contains(r.First) })
}

// ContainsValid is like Contains, but ignores the ranges of void items.
func (all Ranges) ContainsValid(a netip.Addr) bool {
	return slices.ContainsFunc(all, func(r Range) bool { return !r.void && r.Contains(a) })
}

// Grant returns the grant for a request from a namespace, or why the ranges don't allow it.
func (all Ranges) Grant(namespace string, request *podnet.Static) (*podnet.Grant, error) {
	all = all.ForRequest(namespace, request)
	grant := &podnet.Grant{}
	for _, a := range request.All() {
		r, ok := all.find(namespace, a)
		if !ok {
			return nil, all.whyNotFound(namespace, a)
		}
		if a == request.IPv4() {
			grant = &r.Grant
		}
	}
	if request.RequestsVirtualIP(grant.Gateway) {
		grant.Gateway = netip.Addr{} // a gateway has no route via itself
	}
	return grant, nil
}

// find returns the first range from which a namespace may take an address.
func (all Ranges) find(namespace string, a netip.Addr) (r Range, ok bool) {
	if r, ok := all.firstWithRole(a); ok {
		return r, r.givesGateway(a)
	}
	for _, r := range all {
		if r.Contains(a) && slices.Contains(r.Namespaces, namespace) {
			return r, true
		}
	}
	return Range{}, false
}

// firstWithRole returns the first range for which an address is not an ordinary one.
func (all Ranges) firstWithRole(a netip.Addr) (r Range, ok bool) {
	for _, r := range all {
		if r.givesGateway(a) || r.role(a) != "" {
			return r, true
		}
	}
	return Range{}, false
}

// whyNotFound returns the error for an address for which find has no range.
func (all Ranges) whyNotFound(namespace string, a netip.Addr) error {
	if r, ok := all.firstWithRole(a); ok && a == r.Gateway {
		return fmt.Errorf("%s is %s: %s", a, r.role(a), granttext.GatewayNeeds)
	} else if ok {
		return fmt.Errorf("%s is %s", a, r.role(a))
	}
	usable := slices.DeleteFunc(slices.Clone(all), func(r Range) bool { return !slices.Contains(r.Namespaces, namespace) })
	if len(usable) == 0 {
		return fmt.Errorf("namespace %s may not use %s: no static range names the namespace; a cluster administrator can grant one (docs/guides/static-addresses.md)", namespace, a)
	}
	return fmt.Errorf("%s is outside the static ranges of namespace %s: %s", a, namespace, strings.Join(limit.FewOf(usable, Range.String), ", "))
}

// hasRole reports whether any of the ranges says that no pod can have an address.
func (all Ranges) hasRole(a netip.Addr) bool {
	return slices.ContainsFunc(all, func(r Range) bool { return r.role(a) != "" })
}

// addressLostTo returns a usable address of the ranges that the gateway or subnet of a further range would make
// unusable, or the zero Addr. Those in reserved are unusable already.
func (all Ranges) addressLostTo(r Range, reserved []netip.Addr) netip.Addr {
	for _, a := range r.reserved() {
		if all.Contains(a) && !all.hasRole(a) && !slices.Contains(reserved, a) {
			return a
		}
	}
	return netip.Addr{}
}

// Reserved returns the addresses that no workload can get, such as the gateways'.
func (all Ranges) Reserved() (reserved []netip.Addr) {
	for _, r := range all {
		reserved = append(reserved, r.reserved()...)
	}
	return slices.DeleteFunc(reserved, all.isGrantedGateway)
}

// Size returns the number of distinct addresses in the ranges.
func (all Ranges) Size() (n int64) {
	for _, r := range all.disjoint() {
		n += r.size()
	}
	return n
}

// Count returns how many of some sorted, distinct addresses are in the ranges.
func (all Ranges) Count(addrs []netip.Addr) (n int64) {
	for _, r := range all.disjoint() {
		from, _ := slices.BinarySearchFunc(addrs, r.First, netip.Addr.Compare)
		to, _ := slices.BinarySearchFunc(addrs, r.Last.Next(), netip.Addr.Compare)
		n += int64(to - from)
	}
	return n
}

// disjoint returns ranges with the same addresses that don't overlap.
func (all Ranges) disjoint() (out Ranges) {
	var next netip.Addr // the first address above those in out
	for _, r := range slices.SortedFunc(slices.Values(all), func(a, b Range) int { return a.First.Compare(b.First) }) {
		if r.Last.Less(next) {
			continue
		}
		if r.First.Less(next) {
			r.First = next
		}
		out = append(out, r)
		next = r.Last.Next()
	}
	return out
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
)

// Limits of a Static.
const (
	// MaxVirtualIPs is the greatest number of virtual IPs of an attachment, where consecutive addresses count as one.
	MaxVirtualIPs = limit.VirtualIPRanges
	// MaxVirtualAddrs is the greatest number of virtual IPs of an attachment, where each address counts.
	MaxVirtualAddrs = limit.VirtualIPs
	// StaticIPv6Bits is the prefix length of a static IPv6 address.
	StaticIPv6Bits = 64
)

// Static is an attachment's request for addresses and privileges from the network's static ranges, and the answer. The node daemon
// writes the request at the ADD. The controller, which alone knows the ranges, sets Grant or Refusal. A grant lasts
// as long as the attachment.
type Static struct {
	// Addrs are to be the attachment's own: at most one of each family. They become addresses of the entry once
	// they are granted, and the node has found no other station with them.
	Addrs []netip.Addr `json:"addresses,omitempty"`
	// Virtual are shared with other pods of the namespace. They never become addresses of the entry. If there are
	// more than MaxVirtualIPs, they must be sorted.
	Virtual []netip.Addr `json:"virtual_ips,omitempty"`
	Grant   *Grant       `json:"grant,omitempty"`
	// Refusal says why the request is not granted.
	Refusal string `json:"refusal,omitempty"`
	// Appliance is nil unless the attachment asks for privileges.
	Appliance *Appliance `json:"appliance,omitempty"`
}

// Grant allows all addresses of a request. Subnet, Gateway and DNS are the settings of the attachment's own IPv4
// address, if it asks for one.
type Grant struct {
	Subnet  netip.Prefix `json:"subnet,omitzero"`
	Gateway netip.Addr   `json:"gateway,omitzero"`
	DNS     []netip.Addr `json:"dns,omitempty"`
	// Appliance answers Static.Appliance. An older daemon that rewrites the entry removes it, and so the privileges.
	Appliance *ApplianceGrant `json:"appliance,omitempty"`
}

// The methods of Static accept nil, which asks for nothing.

// Request returns s without its answer.
func (s *Static) Request() *Static {
	if s == nil {
		return nil
	}
	return &Static{Addrs: s.Addrs, Virtual: s.Virtual, Appliance: s.Appliance}
}

// SameRequest reports whether both ask for the same addresses and privileges.
func (s *Static) SameRequest(other *Static) bool {
	if s == nil || other == nil {
		return s == other
	}
	return slices.Equal(s.Addrs, other.Addrs) && slices.Equal(s.Virtual, other.Virtual) && s.Appliance.Equal(other.Appliance)
}

// Granted reports whether the controller has granted the request.
func (s *Static) Granted() bool { return s != nil && s.Grant != nil }

// All returns all requested addresses, the attachment's own first.
func (s *Static) All() []netip.Addr {
	if s == nil {
		return nil
	}
	return slices.Concat(s.Addrs, s.Virtual)
}

// VirtualIPs returns the virtual IPs, if they are granted.
func (s *Static) VirtualIPs() []netip.Addr {
	if !s.Granted() {
		return nil
	}
	return s.Virtual
}

// IPv4 returns the requested own IPv4 address; the zero Addr if the attachment leases one.
func (s *Static) IPv4() netip.Addr { return s.own(netip.Addr.Is4) }

// IPv6 returns the requested own IPv6 address; the zero Addr for none.
func (s *Static) IPv6() netip.Addr { return s.own(netip.Addr.Is6) }

func (s *Static) own(ofFamily func(netip.Addr) bool) netip.Addr {
	if s == nil {
		return netip.Addr{}
	}
	if i := slices.IndexFunc(s.Addrs, ofFamily); i >= 0 {
		return s.Addrs[i]
	}
	return netip.Addr{}
}

// Validate returns an error if no attachment can have s.
func (s *Static) Validate() error {
	if s == nil {
		return nil
	}
	all := s.All()
	slices.SortFunc(all, netip.Addr.Compare)
	for i, a := range all {
		if !a.IsGlobalUnicast() || a.Is4In6() || a.Zone() != "" {
			return fmt.Errorf("%q is not the address of a host", a)
		}
		if i > 0 && all[i-1] == a {
			return fmt.Errorf("%s is listed twice", a)
		}
	}
	if len(s.Addrs) > 2 || len(s.Addrs) == 2 && s.Addrs[0].Is4() == s.Addrs[1].Is4() {
		return fmt.Errorf("static addresses %v: an interface has at most one of IPv4 and one of IPv6", s.Addrs)
	}
	if s.Granted() && s.IPv4().IsValid() && !s.Grant.Subnet.Contains(s.IPv4()) {
		return fmt.Errorf("granted subnet %q doesn't contain %s", s.Grant.Subnet, s.IPv4())
	}
	return cmp.Or(s.validateVirtualRanges(), s.validateAppliance())
}

// staticFields is a Static without its methods.
type staticFields Static

// staticJSON is the stored form of a Static.
type staticJSON struct {
	staticFields
	// VirtualRanges replaces a list of more than MaxVirtualIPs addresses. An older daemon neither allows nor reserves
	// them, and rejects the entry if its request names virtual MAC addresses.
	VirtualRanges []string `json:"virtual_ranges,omitempty"`
}

func (s *Static) hasVirtualRanges() bool { return len(s.Virtual) > MaxVirtualIPs }

// MarshalJSON writes many virtual IPs as ranges.
func (s Static) MarshalJSON() ([]byte, error) {
	stored := staticJSON{staticFields: staticFields(s)}
	if s.hasVirtualRanges() {
		stored.Virtual = nil
		stored.VirtualRanges = Texts(addrspan.Of(s.Virtual))
	}
	return json.Marshal(stored)
}

// UnmarshalJSON reads what MarshalJSON has written.
func (s *Static) UnmarshalJSON(data []byte) error {
	stored := staticJSON{staticFields: staticFields(*s)}
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	*s = Static(stored.staticFields)
	if len(stored.VirtualRanges) == 0 {
		return nil
	}
	addrs, err := addrspan.Expand(stored.VirtualRanges, MaxVirtualAddrs)
	if err != nil {
		return fmt.Errorf("virtual_ranges: %w", err)
	}
	s.Virtual = addrs
	return nil
}

// RequestsVirtualIP reports whether an address is among the virtual IPs, whether they are granted or not.
func (s *Static) RequestsVirtualIP(a netip.Addr) bool {
	if s == nil {
		return false
	}
	if !s.hasVirtualRanges() {
		return slices.Contains(s.Virtual, a)
	}
	_, found := slices.BinarySearchFunc(s.Virtual, a, netip.Addr.Compare)
	return found
}

func (s *Static) validateVirtualRanges() error {
	switch {
	case !s.hasVirtualRanges():
		return nil
	case len(s.Virtual) > MaxVirtualAddrs, len(addrspan.Of(s.Virtual)) > MaxVirtualIPs:
		return fmt.Errorf("%d virtual IPs: an interface can have at most %d addresses or ranges, with %d addresses in all", len(s.Virtual), MaxVirtualIPs, MaxVirtualAddrs)
	case !slices.IsSortedFunc(s.Virtual, netip.Addr.Compare):
		return errors.New("the ranges of virtual IPs are not sorted")
	}
	return nil
}

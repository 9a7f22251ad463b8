// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/limit"
)

// Limits of an Appliance and of an ApplianceGrant.
const (
	// MaxRoutedPrefixes is the greatest number of routed prefixes of an attachment, and also that of the subnets on its link.
	MaxRoutedPrefixes = limit.RoutedPrefixes
	// MaxVirtualMACs is the greatest number of virtual MAC addresses of an attachment.
	MaxVirtualMACs = limit.VirtualMACs
	// MaxStations is the greatest number of further stations behind a NIC.
	MaxStations = 32
)

// ApplianceRole is a service for other hosts, whose messages are dropped unless the role is granted.
type ApplianceRole string

// The roles of appliances. Those for DHCP apply to both DHCPv4 and DHCPv6.
const (
	// RoleDHCPServer may send replies to DHCP clients and relay agents.
	RoleDHCPServer ApplianceRole = "DHCPServer"
	// RoleDHCPRelay may send the requests of other clients to DHCP servers.
	RoleDHCPRelay ApplianceRole = "DHCPRelay"
	// RoleIPv6Router may send router advertisements, redirects and MLD queries.
	RoleIPv6Router ApplianceRole = "IPv6Router"
	// RoleGateway may have the address of a gateway that the same grant names.
	RoleGateway ApplianceRole = "Gateway"
)

// Privileges are what a router, a firewall or a hypervisor may do beyond sending from its own addresses.
type Privileges struct {
	// RoutedPrefixes are the addresses that the attachment may send from and receive for. They may contain the subnets
	// of the link, which are never routed: see ApplianceGrant.Forwardable.
	RoutedPrefixes []netip.Prefix `json:"routed_prefixes,omitempty"`
	// VirtualMACs are virtual MAC addresses of VRRP or CARP, in the form that ParseVirtualMAC returns.
	VirtualMACs []string `json:"virtual_macs,omitempty"`
	// Stations is how many further MAC addresses behind the NIC can each get a lease.
	Stations int `json:"stations,omitempty"`
	// Roles may include those of a newer version, which have no effect.
	Roles []ApplianceRole `json:"roles,omitempty"`
}

// Appliance is an attachment's request for Privileges.
type Appliance struct {
	// All asks for all that the network grants to the pod's namespace and that the attachment can use, which may be
	// nothing. Privileges is empty then.
	All bool `json:"all,omitempty"`
	Privileges
}

// ApplianceGrant is the controller's answer to an Appliance.
type ApplianceGrant struct {
	Privileges
	// OnLink are the subnets of the network's neighbors, as the administrator has named them. It is empty without
	// RoutedPrefixes.
	OnLink []netip.Prefix `json:"on_link,omitempty"`
}

// IsEmpty reports whether there is no privilege.
func (p Privileges) IsEmpty() bool { return p.Equal(Privileges{}) }

// Equal reports whether both list the same privileges in the same order.
func (p Privileges) Equal(other Privileges) bool {
	return slices.Equal(p.RoutedPrefixes, other.RoutedPrefixes) && slices.Equal(p.VirtualMACs, other.VirtualMACs) && p.Stations == other.Stations &&
		slices.Equal(p.Roles, other.Roles)
}

// HasRole reports whether a role is among the privileges.
func (p Privileges) HasRole(role ApplianceRole) bool { return slices.Contains(p.Roles, role) }

// Validate returns an error if no attachment can have p.
func (p Privileges) Validate() error {
	if err := checkPrefixes("routed prefixes", p.RoutedPrefixes); err != nil {
		return err
	}
	if len(p.VirtualMACs) > MaxVirtualMACs {
		return fmt.Errorf("%d virtual MAC addresses: an interface can have at most %d", len(p.VirtualMACs), MaxVirtualMACs)
	}
	for _, text := range p.VirtualMACs {
		mac, err := ParseVirtualMAC(text)
		if err != nil || mac != text {
			return fmt.Errorf("%.100q is not a virtual MAC address in lower case", text)
		}
	}
	if p.Stations < 0 || p.Stations > MaxStations {
		return fmt.Errorf("%d stations: a NIC can have from 0 to %d", p.Stations, MaxStations)
	}
	return nil
}

func checkPrefixes(what string, prefixes []netip.Prefix) error {
	if len(prefixes) > MaxRoutedPrefixes {
		return fmt.Errorf("%d %s: an interface can have at most %d", len(prefixes), what, MaxRoutedPrefixes)
	}
	for _, p := range prefixes {
		if !p.IsValid() || p != p.Masked() || p.Addr().Is4In6() {
			return fmt.Errorf("%s: %q is not a prefix that begins with its first address", what, p)
		}
	}
	return nil
}

// Equal reports whether both ask for the same. Either may be nil.
func (a *Appliance) Equal(other *Appliance) bool {
	if a == nil || other == nil {
		return a == other
	}
	return a.All == other.All && a.Privileges.Equal(other.Privileges)
}

// RequestsRole reports whether the attachment asks for a role, by its name or by asking for all privileges.
func (s *Static) RequestsRole(role ApplianceRole) bool {
	return s != nil && s.Appliance != nil && (s.Appliance.All || s.Appliance.HasRole(role))
}

// Privileges returns the privileges that the controller has granted. It returns the zero value if there are none.
func (s *Static) Privileges() ApplianceGrant {
	if !s.Granted() || s.Appliance == nil || s.Grant.Appliance == nil {
		return ApplianceGrant{}
	}
	return *s.Grant.Appliance
}

// LacksApplianceAnswer reports whether a grant ignores the request for privileges, as that of an older controller does.
func (s *Static) LacksApplianceAnswer() bool {
	return s.Granted() && s.Appliance != nil && s.Grant.Appliance == nil
}

// validateAppliance returns an error if no attachment can have the request for privileges or its answer.
func (s *Static) validateAppliance() error {
	if s.Appliance == nil {
		return nil
	}
	if len(s.Appliance.VirtualMACs) > 0 && len(s.Virtual) == 0 {
		return errors.New("only a member of a virtual IP can have a virtual MAC address")
	}
	return cmp.Or(s.Appliance.Validate(), s.Privileges().Validate())
}

// Validate returns an error if no controller can have granted g.
func (g ApplianceGrant) Validate() error {
	for _, p := range g.RoutedPrefixes {
		sameFamily := func(subnet netip.Prefix) bool { return subnet.Addr().Is4() == p.Addr().Is4() }
		if !slices.ContainsFunc(g.OnLink, sameFamily) {
			return fmt.Errorf("routed prefix %s is granted without a subnet of its family", p)
		}
	}
	return cmp.Or(g.Privileges.Validate(), checkPrefixes("subnets", g.OnLink))
}

// neverRouted returns the addresses that no router forwards (RFC 1812, 5.3.7; RFC 3927, 7; RFC 4291, 2.5). The IPv6
// prefixes are wider than necessary, since each further bit would add a prefix to a port that may route everything.
func neverRouted() []netip.Prefix {
	var out []netip.Prefix
	for _, text := range []string{"0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3", "::/10", "fe00::/7"} {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

// Forwardable returns the addresses that the attachment may forward, as sorted prefixes that don't overlap. They are the
// RoutedPrefixes without the subnets in OnLink and alsoOnLink, and without addresses that are never routed.
func (g ApplianceGrant) Forwardable(alsoOnLink ...netip.Prefix) []netip.Prefix {
	excluded := slices.Concat(neverRouted(), g.OnLink, alsoOnLink)
	var out []netip.Prefix
	for _, p := range MergePrefixes(g.RoutedPrefixes) {
		out = append(out, subtractPrefixes(p, excluded)...)
	}
	return out
}

// subtractPrefixes returns the fewest prefixes that have all addresses of p except the excluded ones, sorted.
func subtractPrefixes(p netip.Prefix, excluded []netip.Prefix) []netip.Prefix {
	if PrefixesCover(excluded, p) {
		return nil
	}
	if !slices.ContainsFunc(excluded, p.Overlaps) {
		return []netip.Prefix{p}
	}
	bytes := p.Addr().AsSlice()
	bytes[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	middle, _ := netip.AddrFromSlice(bytes) // it has the length of an address
	lower, upper := netip.PrefixFrom(p.Addr(), p.Bits()+1), netip.PrefixFrom(middle, p.Bits()+1)
	return append(subtractPrefixes(lower, excluded), subtractPrefixes(upper, excluded)...)
}

// SubnetOf returns the subnet of an interface's address. DHCPv6 assigns addresses without a prefix length, so that of an
// IPv6 address is at least a /64.
func SubnetOf(addr netip.Prefix) netip.Prefix {
	if addr.Addr().Is6() {
		addr = netip.PrefixFrom(addr.Addr(), min(addr.Bits(), StaticIPv6Bits))
	}
	return addr.Masked()
}

// PrefixesCover reports whether one of the prefixes has all addresses of p.
func PrefixesCover(prefixes []netip.Prefix, p netip.Prefix) bool {
	return slices.ContainsFunc(prefixes, func(wide netip.Prefix) bool { return wide.Bits() <= p.Bits() && wide.Contains(p.Addr()) })
}

// MergePrefixes returns the prefixes sorted, and without those that another one contains.
func MergePrefixes(prefixes []netip.Prefix) []netip.Prefix {
	var out []netip.Prefix
	for _, p := range slices.SortedFunc(slices.Values(prefixes), netip.Prefix.Compare) {
		if !PrefixesCover(out, p) {
			out = append(out, p)
		}
	}
	return out
}

// ParseRoutedPrefix parses a prefix that a user has written. The error doesn't repeat the text.
func ParseRoutedPrefix(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil, p.Addr().Is4In6():
		return netip.Prefix{}, errors.New("must be a prefix such as 198.51.100.0/24, 0.0.0.0/0 or ::/0")
	case p != p.Masked():
		return netip.Prefix{}, fmt.Errorf("a prefix must begin with its first address: write %s", p.Masked())
	case PrefixesCover(neverRouted(), p):
		return netip.Prefix{}, errors.New("these addresses can't be routed")
	}
	return p, nil
}

// ParseVirtualMAC parses a virtual MAC address of VRRP (RFC 9568, 7.3) or CARP, and returns it in lower case with colons.
// The error doesn't repeat the text.
func ParseVirtualMAC(text string) (string, error) {
	mac, err := net.ParseMAC(text)
	if err != nil || !IsVirtualMAC(mac) || mac[5] == 0 {
		return "", errors.New("must be 00:00:5e:00:01:XX, or 00:00:5e:00:02:XX for VRRP over IPv6, where XX is the router's ID from 01 to ff")
	}
	return mac.String(), nil
}

// IsVirtualMAC reports whether a MAC address is in one of the two blocks that VRRP and CARP use.
func IsVirtualMAC(mac net.HardwareAddr) bool {
	return len(mac) == 6 && [4]byte(mac) == [4]byte{0, 0, 0x5e, 0} && (mac[4] == 1 || mac[4] == 2)
}

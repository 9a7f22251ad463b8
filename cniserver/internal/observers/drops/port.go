// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/addrspan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// bridgeGroupPrefix begins the addresses of STP, LACP and LLDP, which no switch forwards.
const bridgeGroupPrefix = "01:80:c2:00:00:0"

// ciscoDiscoveryMAC is the destination of CDP.
const ciscoDiscoveryMAC = "01:00:0c:cc:cc:cc"

var (
	// unconfigured are the sources that hosts use without having been given an address.
	unconfigured = []netip.Prefix{
		netip.MustParsePrefix("0.0.0.0/32"), netip.MustParsePrefix("::/128"),
	}
	// These link-local addresses are no peers: the broadcast address, and the metadata service that cloud images look for.
	linkLocalBroadcast = netip.MustParseAddr("169.254.255.255")
	metadataService    = netip.MustParseAddr("169.254.169.254")
	allIPv4            = netip.MustParsePrefix("0.0.0.0/0")
)

// port is an attachment with the addresses that it may use now, including those of its stations and siblings.
type port struct {
	state.Attachment
	addrs      portaddr.List
	ovnVersion string
	// isStrict says that an address counts as allowed only if the node knows that it is.
	isStrict bool
}

// mayUseUnknownAddress reports whether only the controller knows which IPv4 address a guest may use. It learns none
// for a guest that has adopted one.
func mayUseUnknownAddress(a state.Attachment) bool {
	return a.MayLearnAddress() && a.MayChooseAddress() && !state.HasAdoptedIPv4(a.Adoption)
}

// allowed returns the frames that pass port security, and those from unconfigured sources.
func (p port) allowed() sampler.Allowed {
	grant := p.Static.Privileges()
	allowed := sampler.Allowed{MACs: append([]net.HardwareAddr{p.HardwareAddr()}, p.VirtualMACs()...), Routed: grant.RoutedPrefixes, OnLink: p.subnets()}
	for _, station := range p.Stations {
		if mac, err := podnet.ParseMAC(station.MAC); err == nil {
			allowed.MACs = append(allowed.MACs, mac)
		}
	}
	virtual := p.addrs.Where(portaddr.Address.IsShared)
	allowed.Sources = slices.Concat(addrspan.PrefixesOf(p.addrs.Own().Addrs()), addrspan.PrefixesOf(virtual.Addrs()), p.linkLocalSources(), unconfigured)
	if mayUseUnknownAddress(p.Attachment) && !p.isStrict {
		allowed.Sources = append(allowed.Sources, allIPv4)
	}
	return allowed
}

// linkLocalSources returns the link-local IPv6 addresses that follow from the port's MAC addresses, if it has IPv6.
func (p port) linkLocalSources() []netip.Prefix {
	if p.IPv6 == nil {
		return nil
	}
	var addrs []netip.Addr
	for _, mac := range append(p.VirtualMACs(), p.HardwareAddr()) {
		addrs = append(addrs, podnet.LinkLocal(mac))
	}
	return addrspan.PrefixesOf(addrs)
}

// unsampled returns the frames that are of no interest. Adoption has to hear of each address in an open range, even if the
// guest may send from it.
func (p port) unsampled() sampler.Allowed {
	allowed := p.allowed()
	if !p.IsOpenToAdoption() {
		return allowed
	}
	allowed.Sources = slices.DeleteFunc(allowed.Sources, func(source netip.Prefix) bool { return source == allIPv4 })
	for _, r := range p.Adoption.Ranges {
		around := netip.PrefixFrom(r.First, r.First.BitLen())
		for around.Bits() > 0 && !around.Contains(r.Last) {
			around = netip.PrefixFrom(r.First, around.Bits()-1)
		}
		allowed.OnLink = append(allowed.OnLink, around)
	}
	return allowed
}

// subnets returns the known subnets of the port's link.
func (p port) subnets() []netip.Prefix {
	subnets := slices.Clone(p.Static.Privileges().OnLink)
	for _, addr := range p.addrs.Own() {
		if subnet := podnet.SubnetOf(addr.Prefix); addr.Addr().IsGlobalUnicast() && !slices.Contains(subnets, subnet) {
			subnets = append(subnets, subnet)
		}
	}
	return subnets
}

// isBehindRouter reports whether an address is known not to belong to the port's link.
func (p port) isBehindRouter(addr netip.Addr) bool {
	knowsSubnet := slices.ContainsFunc(p.addrs.Own(), func(own portaddr.Address) bool {
		return own.Phase == portaddr.Confirmed && own.Addr().IsGlobalUnicast() && own.Addr().Is4() == addr.Is4()
	})
	_, isInRange := p.Adoption.RangeOf(addr)
	return knowsSubnet && !addr.IsLinkLocalUnicast() && !isInRange && !podnet.PrefixesCover(p.subnets(), netip.PrefixFrom(addr, addr.BitLen()))
}

// reasonFor returns why port security drops a frame. It returns "" if the frame passes, or if no user would miss it.
func (p port) reasonFor(s sampler.Sample) dropreason.Reason {
	allowed := p.allowed()
	isOwnMAC := allowed.HasMAC(s.SourceMAC)
	switch {
	case allowed.Allows(s):
		return ""
	case !s.Tagged && !isOwnMAC && isVirtualMAC(s.SourceMAC): // VRRP over IPv6 is link-local, but no noise
		return dropreason.VirtualMAC
	case p.isNoise(s):
		return ""
	case s.Tagged:
		return dropreason.VLANTag
	case !isOwnMAC && p.MaxStations() > 0:
		return dropreason.UnknownStation
	case !isOwnMAC:
		return dropreason.ForeignMAC
	case !s.Source.IsValid():
		return dropreason.OtherProtocol
	case s.Source.Is4() && !p.HasIPv4(), s.Source.Is6() && !p.hasIPv6(s.SourceMAC):
		return dropreason.AddressFamily
	case s.ARPSenderMAC != "":
		return p.reasonForARPSender(s)
	case !s.ClaimsSource() && p.isBehindRouter(s.Source):
		return dropreason.Forwarded
	}
	return dropreason.ForeignAddress
}

// reasonForARPSender is reasonFor for ARP or neighbor discovery that names another sender than its frame does.
func (p port) reasonForARPSender(s sampler.Sample) dropreason.Reason {
	switch mac := s.ARPSenderMAC; {
	case s.Protocol == sampler.Solicitation && !ovnversion.SolicitationCheck.IsIn(p.ovnVersion):
	case !isVirtualMAC(mac):
		return dropreason.ForeignMACInARP
	case !p.allowed().HasMAC(mac):
		return dropreason.VirtualMAC
	case ovnversion.VirtualARP.IsMissingIn(p.ovnVersion):
		return dropreason.VirtualMACInARP
	}
	s.ARPSenderMAC = "" // the IP address must be allowed too
	return p.reasonFor(s)
}

// hasIPv6 reports whether the port may send any IPv6 from a MAC address.
func (p port) hasIPv6(mac string) bool {
	return p.IPv6 != nil && p.allowed().HasMAC(mac) && !p.isStation(mac)
}

func (p port) isStation(mac string) bool {
	return slices.ContainsFunc(p.Stations, func(s state.Station) bool { return s.MAC == mac })
}

// isNoise reports whether a frame is one that interfaces, bridges and hypervisors send unasked. That includes the late ends of TCP
// connections, which a host that translates addresses lets out untranslated.
func (p port) isNoise(s sampler.Sample) bool {
	needsLinkLocal := s.Source.Is6() && !s.Tagged && p.hasIPv6(s.SourceMAC) || isToLinkLocalPeer(s) && p.allowed().HasMAC(s.SourceMAC)
	isUnconfigured := s.Source.IsLinkLocalUnicast() && !needsLinkLocal || s.Source == netip.IPv6Unspecified()
	isForSwitch := strings.HasPrefix(s.DestinationMAC, bridgeGroupPrefix) || s.DestinationMAC == ciscoDiscoveryMAC
	protocols := []string{sampler.IGMP, sampler.RARP, sampler.LLTD, sampler.Loopback, sampler.TCPEnd}
	return isUnconfigured || isForSwitch || slices.Contains(protocols, s.Protocol)
}

// isToLinkLocalPeer reports whether a frame from a link-local address is for one other host. A host that doesn't use that address
// still announces it, sends to groups, and keeps up its neighbor entries for the routers that it has heard.
func isToLinkLocalPeer(s sampler.Sample) bool {
	to := s.Destination
	switch {
	case !to.Is6():
		return to.IsLinkLocalUnicast() && to != s.Source && to != linkLocalBroadcast && to != metadataService
	case s.Protocol == sampler.Solicitation:
		return to.IsMulticast()
	}
	return !to.IsMulticast() && s.Protocol != sampler.Advertisement
}

// isToPeer reports whether a frame is part of a conversation, or tries to begin one. An answer for an address of another
// subnet is not: Linux gives it for all its interfaces, to any scanner.
func (p port) isToPeer(s sampler.Sample) bool {
	mac, err := net.ParseMAC(s.DestinationMAC)
	isToGroup := err == nil && mac[0]&1 == 1
	switch s.Protocol {
	case sampler.DHCP, sampler.Solicitation:
		return true
	case sampler.ARP:
		isCheckOrAnnouncement := s.Source == s.Destination || s.Source.IsUnspecified() || s.Destination.IsUnspecified()
		return !isCheckOrAnnouncement && (isToGroup || !p.isBehindRouter(s.Source))
	}
	return !isToGroup
}

func isVirtualMAC(text string) bool {
	mac, err := net.ParseMAC(text)
	return err == nil && podnet.IsVirtualMAC(mac)
}

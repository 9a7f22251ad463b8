// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package portaddr lists the IP addresses of a port, each with its MAC address, source and phase.
//
// An entry of the pod's annotation stores its addresses in several fields. The controller, status and trace read this list
// instead, so that they agree on what the fields mean. The list is computed when it is needed, and is never stored.
package portaddr

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Source says how a port got an address.
type Source uint8

const (
	// Lease is an IPv4 address from the DHCP server. With learn: all, it may also be one that OVN has learned from a
	// guest's ARP. An entry stores that like a lease without end.
	Lease Source = iota
	// DynamicIPv6 is an IPv6 address from SLAAC or DHCPv6, or one that a guest has chosen.
	DynamicIPv6
	// Static is an address from a static range that the pod has asked for.
	Static
	// Virtual is a virtual IP.
	Virtual
	// Adopted is an address from a static range that a guest has taken by using it.
	Adopted
	// Learned is an IPv4 address that a guest claims by ARP. It has this source only while the controller decides about
	// it, and is listed as a Lease afterwards.
	Learned
)

// Rival is a set of things that can outrank a port's claim to an address, however old that claim is.
type Rival uint8

const (
	// AnyPort is every other port that has or wants the address, even one on a dead node or of the same VM.
	AnyPort Rival = 1 << iota
	// StaticRange is a static range of the port's network with the address. It doesn't outrank what a plain pod has got
	// from a server, or an address that is derived from the MAC address.
	StaticRange
	// NeighborRange is such a range of another network on the segment.
	NeighborRange
	// AdoptionRecord is the record that another NIC has adopted the address, whether its VM runs or not.
	AdoptionRecord
	// GatewayOrServer is a gateway or DHCP server with the address. It outranks only requests, because a workload may
	// itself become the gateway.
	GatewayOrServer
)

// rules says how the addresses of each source are treated.
var rules = [...]struct {
	// needsGrant means that the controller has to grant the address from a static range.
	needsGrant bool
	// shared means that several ports of one namespace may have the address.
	shared bool
	// followsLease means that the address is only as certain as the DHCPv4 client's state. Unless the client uses its lease, the
	// claims of all other ports outrank it.
	followsLease bool
	// yieldsTo is what outranks the address on its segment.
	yieldsTo Rival
}{
	Lease:       {followsLease: true, yieldsTo: AdoptionRecord},
	Learned:     {yieldsTo: AnyPort | StaticRange | NeighborRange | GatewayOrServer},
	DynamicIPv6: {yieldsTo: StaticRange | NeighborRange | AdoptionRecord},
	Static:      {needsGrant: true, yieldsTo: AdoptionRecord},
	Virtual:     {needsGrant: true, shared: true, yieldsTo: AdoptionRecord},
	Adopted:     {needsGrant: true, yieldsTo: AdoptionRecord | GatewayOrServer},
}

// Phase says how far an address has got.
type Phase uint8

const (
	// Requested means that the controller has not answered the request or claim yet.
	Requested Phase = iota
	// Rejected means that the controller has rejected the request.
	Rejected
	// Granted means that the address is reserved for the port, but the ADD is still probing whether another host has it.
	Granted
	// Unconfirmed means that the address was leased for a guest, which may or may not take it.
	Unconfirmed
	// Confirmed means that the workload has the address.
	Confirmed
	// Lost means that the lease has ended, and no other has replaced it.
	Lost
)

// Address is one IP address of a port.
type Address struct {
	// Prefix has the length of the address's subnet. If the entry doesn't say that, it has the address's full length.
	Prefix netip.Prefix
	// MAC is the MAC address of the NIC, or of a further station behind it.
	MAC    string
	Source Source
	Phase  Phase
}

// Request returns an address that a port doesn't have yet, and asks for.
func Request(source Source, a netip.Addr) Address {
	return Address{Prefix: host(a), Source: source, Phase: Requested}
}

// Addr returns the address without its prefix length.
func (a Address) Addr() netip.Addr { return a.Prefix.Addr() }

// IsUsed reports whether the workload may be sending from the address.
func (a Address) IsUsed() bool {
	return a.Phase == Unconfirmed || a.Phase == Confirmed || a.Phase == Lost
}

// IsOwn reports whether the address is used, and is not one that ports can share.
func (a Address) IsOwn() bool { return a.IsUsed() && !a.IsShared() }

// IsShared reports whether several ports of one namespace may have the address.
func (a Address) IsShared() bool { return rules[a.Source].shared }

// HasGrant reports whether the controller has granted the address.
func (a Address) HasGrant() bool {
	return rules[a.Source].needsGrant && (a.Phase == Granted || a.IsUsed())
}

// FollowsLease reports whether the right to the address depends on the DHCPv4 client's lease.
func (a Address) FollowsLease() bool { return rules[a.Source].followsLease }

// YieldsTo reports whether a rival outranks the address.
func (a Address) YieldsTo(rival Rival) bool {
	if rival == GatewayOrServer && a.Phase != Requested {
		return false
	}
	return rules[a.Source].yieldsTo&rival != 0
}

// Client holds the fields of an entry that list the addresses of one MAC address: the NIC's, or a station's.
type Client struct {
	MAC string
	// State is that of podnet.DHCPStatus.
	State string
	// GuestSetsIPv4 means that a VM's guest decides which IPv4 address it uses.
	GuestSetsIPv4 bool
	Addrs         []netip.Prefix
	Static        *podnet.Static
	Adoption      *podnet.Adoption
	Claims        podnet.Claims
}

// GuestSetsIPv4 reports whether a guest decides on an attachment's IPv4 address: it asks the site's DHCP server itself, or
// has the address configured inside.
func GuestSetsIPv4(isVM bool, status podnet.DHCPStatus) bool {
	return isVM && status.Answer == nil && !status.IPv6Only
}

// OfNIC returns the addresses of an entry's own MAC address, without those of further stations.
func OfNIC(e podnet.Entry, isVM bool) List {
	return Client{
		MAC:           e.MAC.String(),
		State:         e.DHCP.State,
		GuestSetsIPv4: GuestSetsIPv4(isVM, e.DHCP),
		Addrs:         e.Addrs,
		Static:        e.Static,
		Adoption:      e.Adoption,
		Claims:        e.Claims,
	}.List()
}

// List returns the client's addresses. Those that the node has reported come before the adopted ones. Several fields may
// name one address, but it is listed as used only once, with a grant if it has one.
func (c Client) List() List {
	var list List
	add := func(p netip.Prefix, source Source, phase Phase) {
		list = append(list, Address{Prefix: p, MAC: c.MAC, Source: source, Phase: phase})
	}
	var static, virtual []netip.Addr
	if c.Static != nil {
		static, virtual = c.Static.Addrs, c.Static.Virtual
	}
	isVirtual := func(p netip.Prefix) bool { return c.Static.Granted() && slices.Contains(virtual, p.Addr()) }
	for _, p := range c.Addrs {
		switch {
		case isVirtual(p), c.Adoption.Grants(p.Addr()):
		case c.Static.Granted() && slices.Contains(static, p.Addr()):
			add(p, Static, Confirmed)
		case p.Addr().Is6():
			add(p, DynamicIPv6, Confirmed)
		default:
			add(p, Lease, c.leasePhase())
		}
	}
	for _, p := range c.Adoption.Addrs() {
		if !isVirtual(p) {
			add(p, Adopted, Confirmed)
		}
	}
	for _, a := range c.Adoption.Unanswered(c.Claims) {
		add(host(a), Adopted, Requested)
	}
	for _, a := range static {
		if !list.Has(a, func(listed Address) bool { return listed.Source == Static }) {
			add(host(a), Static, c.requestPhase(Granted))
		}
	}
	list = slices.Grow(list, len(virtual))
	for _, a := range virtual {
		add(host(a), Virtual, c.requestPhase(Confirmed))
	}
	return list
}

// ListOf returns what List has for one IP address. Its cost doesn't grow with the number of virtual IPs.
func (c Client) ListOf(ip netip.Addr) List {
	if c.Static != nil {
		narrowed := *c.Static
		narrowed.Virtual = nil
		if c.Static.RequestsVirtualIP(ip) {
			narrowed.Virtual = []netip.Addr{ip}
		}
		c.Static = &narrowed
	}
	return slices.DeleteFunc(c.List(), func(a Address) bool { return a.Addr() != ip })
}

func (c Client) leasePhase() Phase {
	switch {
	case c.State == podnet.StateLost:
		return Lost
	case c.GuestSetsIPv4 && c.State != podnet.StateBound:
		return Unconfirmed
	}
	return Confirmed
}

// requestPhase returns the phase of the addresses in the client's request, given the one that a grant leads to.
func (c Client) requestPhase(ifGranted Phase) Phase {
	switch {
	case c.Static.Granted():
		return ifGranted
	case c.Static.Refusal != "":
		return Rejected
	}
	return Requested
}

func host(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// List holds the addresses of a port.
type List []Address

// Has reports whether the list has an IP address for which test returns true.
func (l List) Has(addr netip.Addr, test func(Address) bool) bool {
	return slices.ContainsFunc(l, func(a Address) bool { return a.Addr() == addr && test(a) })
}

// Where returns the addresses for which test returns true.
func (l List) Where(test func(Address) bool) (found List) {
	for _, a := range l {
		if test(a) {
			found = append(found, a)
		}
	}
	return found
}

// From returns the addresses of a source that are in one of the phases.
func (l List) From(source Source, phases ...Phase) List {
	return l.Where(func(a Address) bool { return a.Source == source && slices.Contains(phases, a.Phase) })
}

// Own returns the addresses that are used and not shared, IPv4 first.
func (l List) Own() List {
	own := l.Where(Address.IsOwn)
	slices.SortStableFunc(own, func(a, b Address) int { return cmp.Compare(a.Addr().BitLen(), b.Addr().BitLen()) })
	return own
}

// IPv4 returns the IPv4 addresses.
func (l List) IPv4() List { return l.Where(func(a Address) bool { return a.Addr().Is4() }) }

// IPv6 returns the IPv6 addresses.
func (l List) IPv6() List { return l.Where(func(a Address) bool { return a.Addr().Is6() }) }

// Addrs returns the IP addresses, or nil if there are none.
func (l List) Addrs() (addrs []netip.Addr) {
	for _, a := range l {
		addrs = append(addrs, a.Addr())
	}
	return addrs
}

// Prefixes returns the IP addresses with their prefix lengths, or nil if there are none.
func (l List) Prefixes() (prefixes []netip.Prefix) {
	for _, a := range l {
		prefixes = append(prefixes, a.Prefix)
	}
	return prefixes
}

// OfPort returns the addresses of an entry's own MAC address, followed by those of its stations.
func OfPort(e podnet.Entry, isVM bool) List {
	list := OfNIC(e, isVM)
	for _, s := range e.Stations {
		if s.Addr.IsValid() {
			station := Client{MAC: s.MAC, State: s.State, GuestSetsIPv4: true, Addrs: []netip.Prefix{s.Addr}}
			list = append(list, station.List()...)
		}
	}
	return list
}

// Allowed returns the used addresses of a port, without those that the controller's answers in its entry rule out.
// problems are the controller's problems in that entry.
func Allowed(e podnet.Entry, isVM bool, problems []entryproblem.Problem) List {
	own := e.MAC.String()
	return OfPort(e, isVM).Where(func(a Address) bool {
		if a.MAC != own {
			return e.Admission.Admits(a.MAC) && !e.Admission.HasConflict(a.MAC)
		}
		rejects := func(p entryproblem.Problem) bool {
			// These problems name no address, so that the node doesn't decline the lease.
			isAboutLease := p.Reason == podevent.DHCPClientIDInUse || p.Reason == podevent.AddressHeldInOtherZone
			return !p.Advisory && (p.Fact.Address == a.Addr() || p.Fact.MAC == own || isAboutLease && a.FollowsLease())
		}
		return a.IsUsed() && !slices.ContainsFunc(problems, rejects)
	})
}

// OfMAC returns the addresses of one MAC address.
func (l List) OfMAC(mac string) List { return l.Where(func(a Address) bool { return a.MAC == mac }) }

// Linux takes its addresses for those of the host, and not of one interface (RFC 1122, 3.3.4.2). It sends from all of them
// through the interface with the best route. So the MAC addresses that a workload has on one NAD share their IP addresses.
// Each address still has one owner, whose lease or grant decides how long the others may use it.

// maxSharingNICs is how many of a pod's NICs on one NAD share their addresses. OVN's flows grow with the square of that.
const maxSharingNICs = 8

// AreSiblings reports whether two entries of one pod, given by their keys, are among its first NICs on the same NAD.
// The same policies apply to such NICs.
func AreSiblings(nadKey, other string) bool {
	return nadKey != other && podnet.NADName(nadKey) == podnet.NADName(other) && isSharingNIC(nadKey) && isSharingNIC(other)
}

// SiblingKeys returns all keys for which AreSiblings holds.
func SiblingKeys(nadKey string) (keys []string) {
	for n := range maxSharingNICs {
		if other := podnet.NADKey(podnet.NADName(nadKey), n); AreSiblings(nadKey, other) {
			keys = append(keys, other)
		}
	}
	return keys
}

// FirstSiblingKey returns the lowest among a key and its SiblingKeys.
func FirstSiblingKey(nadKey string) string {
	if isSharingNIC(nadKey) {
		return podnet.NADName(nadKey)
	}
	return nadKey
}

func isSharingNIC(nadKey string) bool {
	number := strings.TrimPrefix(nadKey, podnet.NADName(nadKey))
	return number == "" || len(number) == len("/1") && '1' <= number[1] && number[1] < '0'+maxSharingNICs
}

// SharedWith returns those of a workload's addresses that one of its MAC addresses or ports may use in addition to own.
// A link-local address is not shared, since it belongs to its interface.
func (l List) SharedWith(own List) (shared List) {
	isListed := map[netip.Addr]bool{}
	for _, a := range own.Where(Address.IsUsed) {
		isListed[a.Addr()] = true
	}
	for _, a := range l {
		if a.IsUsed() && !a.Addr().IsLinkLocalUnicast() && !isListed[a.Addr()] {
			isListed[a.Addr()] = true
			shared = append(shared, a)
		}
	}
	return shared
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package oracle generates healthy sites with one fault for each, and compares the product's findings with real traffic. It knows
// none of the product's rules. The simulation in package cniserver and the lab in test/e2e each build a [Site], and run a [Trial] on it.
package oracle

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// MTU is that of the network, and SmallMTU that of a small gateway or a faulty port.
const (
	MTU      = 1500
	SmallMTU = 1400
)

// Site describes a site on which everything works until its Fault is injected.
type Site struct {
	Family Family
	// Suppresses says that the switches answer ARP and neighbor solicitations in the hosts' place.
	Suppresses bool
	// AnswersUnicast says that they also answer unicast requests. The test bed sets it, since that chooses the kind of switch.
	AnswersUnicast bool
	// IsQuiet says that no client talks to the workloads before the fault.
	IsQuiet   bool
	Settings  Settings
	Servers   Servers
	Subnets   []Subnet
	Workloads []Workload

	Fault Fault
	// Victim is the workload whose MAC address or gateway a fault singles out. It has traffic, and is on node 0.
	Victim Workload
	// Newcomers start during the fault, in the victim's subnet.
	Newcomers []Workload
}

// Settings are those that the manual recommends to some sites.
type Settings struct {
	// FrameCap is the value of --max-frame-rate.
	FrameCap int
	// HasRelay says that the DHCP server is beyond the gateway, and OnlyReserved that it ignores clients without a reservation.
	HasRelay, OnlyReserved bool
}

// Family names the IP families of a network.
type Family string

// These are the families.
const (
	IPv4      Family = "IPv4"
	DualStack Family = "dual stack"
	IPv6      Family = "IPv6"
)

// Prefix6 is the prefix that the site's router advertises, unless the family is IPv4.
var Prefix6 = netip.MustParsePrefix("2001:db8:1::/64")

// Subnet has a DHCP server, a client of the workloads, and perhaps a gateway, which are three hosts.
type Subnet struct {
	netip.Prefix
	// VLAN is 0 for the untagged network.
	VLAN    int
	Gateway GatewayKind
}

// GatewayKind says how a working gateway behaves.
type GatewayKind string

// These are the kinds of gateways.
const (
	OrdinaryGateway GatewayKind = "an ordinary gateway"
	// NoGateway is a subnet whose leases and ranges name no router.
	NoGateway GatewayKind = "no gateway"
	// SilentGateway is named in the leases, but has never existed.
	SilentGateway GatewayKind = "a silent gateway"
	// SmallGateway has SmallMTU.
	SmallGateway GatewayKind = "a small gateway"
	// PinglessGateway forwards packets, but answers no ping itself.
	PinglessGateway GatewayKind = "a gateway that ignores pings"
	// AnycastGateway answers ARP with a virtual MAC address, sends from its own addresses, and ignores ARP probes.
	AnycastGateway GatewayKind = "an anycast gateway"
)

// These are the numbers of a subnet's hosts.
const (
	ServerHost  = 1
	GatewayHost = 2
	// LeafHost has an AnycastGateway's own addresses.
	LeafHost   = 3
	ClientHost = 4
	// The static range ends before the DHCP server's pool begins.
	FirstStaticHost = 10
	FirstLeasedHost = 100
)

// Host is a MAC address with its IP address.
type Host struct {
	MAC  net.HardwareAddr
	Addr netip.Addr
}

// Host returns the n-th host of the subnet.
func (s Subnet) Host(n byte) Host {
	bytes := s.Addr().AsSlice()
	bytes[len(bytes)-1] = n
	addr, _ := netip.AddrFromSlice(bytes)
	return Host{net.HardwareAddr{2, 0x6f, 0, 0, bytes[2], n}, addr}
}

// OnLink returns an address with the subnet's length.
func (s Subnet) OnLink(addr netip.Addr) netip.Prefix { return netip.PrefixFrom(addr, s.Bits()) }

// Router returns the gateway that the workloads are told of, or the zero Addr.
func (s Subnet) Router() netip.Addr {
	if s.Gateway == NoGateway {
		return netip.Addr{}
	}
	return s.Host(GatewayHost).Addr
}

// IsRouted reports whether the subnet's gateway exists.
func (s Subnet) IsRouted() bool { return s.Gateway != NoGateway && s.Gateway != SilentGateway }

// Remote returns the address of a client beyond the gateway.
func (s Subnet) Remote() netip.Addr {
	if s.Addr().Is6() {
		return netip.MustParseAddr("2001:db8:ffff::1")
	}
	return netip.MustParseAddr("198.51.100.1")
}

// Kind is the kind of a workload.
type Kind string

// These are the kinds of workloads.
const (
	Pod       Kind = "pod"
	StaticPod Kind = "static-pod"
	// DeniedPod has a policy that denies all egress, and so drops the node's pings.
	DeniedPod Kind = "denied-pod"
	Guest     Kind = "guest"
	// StaticGuest runs no DHCP client, and adopts an address.
	StaticGuest Kind = "static-guest"
	// Hypervisor is a guest with a lease, and a station with another one.
	Hypervisor Kind = "hypervisor"
	// Bridge is a guest whose only lease is that of a station.
	Bridge Kind = "bridge"
	// IdleNIC belongs to a guest that doesn't use it.
	IdleNIC Kind = "idle"
	// TaggedVLAN is the only VLAN that a trunk uses. The IdleNIC before it is the trunk's NIC.
	TaggedVLAN Kind = "tagged"
)

// Workload is one attachment.
type Workload struct {
	Name   string
	Kind   Kind
	Subnet Subnet
	// Node is 0 for the node that gets the fault, and 1 for a bystander.
	Node int
	// NIC has the attachment's MAC address, and the address that the DHCP server reserves for that.
	NIC Host
	// Hosts have the addresses that are in use. A station is the last.
	Hosts []Host
}

// UsesLease reports whether the workload uses the address that is reserved for its NIC.
func (w Workload) UsesLease() bool {
	return slices.ContainsFunc(w.Hosts, func(h Host) bool { return h.Addr == w.NIC.Addr })
}

// Station returns the workload's station, if it has one.
func (w Workload) Station() (Host, bool) {
	if w.Kind != Hypervisor && w.Kind != Bridge {
		return Host{}, false
	}
	return w.Hosts[len(w.Hosts)-1], true
}

func (s Site) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, suppression: %t, quiet: %t, %+v, %+v", s.Family, s.Suppresses, s.IsQuiet, s.Settings, s.Servers)
	for _, subnet := range s.Subnets {
		fmt.Fprintf(&b, "; %s with %s:", subnet.Prefix, subnet.Gateway)
		for _, w := range s.Workloads {
			if w.Subnet == subnet {
				b.WriteString(" " + w.Name)
			}
		}
	}
	fmt.Fprintf(&b, "; fault: %s (victim %s)", s.Fault, s.Victim.Name)
	for _, w := range s.Newcomers {
		fmt.Fprintf(&b, ", %s starts on node %d", w.Name, w.Node)
	}
	return b.String()
}

// Servers describes the DHCP servers of a healthy site. The zero value is one server on a host of its own.
type Servers struct {
	Kind ServerKind
	// IsOnGateway says that the workloads' server has the address of their gateway, as on a small site.
	IsOnGateway bool
}

// ServerKind says why a further server answers the workloads.
type ServerKind string

// These are the kinds.
const (
	OneServer ServerKind = ""
	// FailoverPair has a partner that makes the same offers.
	FailoverPair ServerKind = "a failover pair"
	// SplitScope has a slower server with other addresses of the first subnet.
	SplitScope ServerKind = "a split scope"
	// Superscope has a slower server for Site.SpareSubnet.
	Superscope ServerKind = "a superscope"
	// Renumbering is like Superscope, but that server was there first.
	Renumbering ServerKind = "a renumbering"
	// TwoRouters is a split scope whose servers each name themselves as the gateway. The workloads' server misses the first client.
	TwoRouters ServerKind = "two routers"
)

// These are the numbers of further hosts of a subnet.
const (
	SecondServerHost = 5
	HomeRouterHost   = 6
	LaptopHost       = 7
	SpareGatewayHost = 8
	// FirstSpareHost begins the pool of a further server.
	FirstSpareHost = 200
)

// HomeSubnet is the one that the fault ForeignServer leases.
var HomeSubnet = Subnet{Prefix: netip.MustParsePrefix("192.168.1.0/24")}

// SpareSubnet returns a subnet of the VLAN that no workload uses. If all other subnets are routed, their gateways route it too.
func (s Site) SpareSubnet() Subnet {
	spare := Subnet{Prefix: netip.MustParsePrefix("10.1.200.0/24"), Gateway: OrdinaryGateway}
	if i := slices.IndexFunc(s.Subnets, func(subnet Subnet) bool { return !subnet.IsRouted() }); i >= 0 {
		spare.Gateway = s.Subnets[i].Gateway
	}
	return spare
}

func (s Site) generateServers(random *rand.Rand, kinds []ServerKind) Servers {
	if len(kinds) == 0 || s.Family == IPv6 {
		return Servers{}
	}
	canBeOnGateway := len(s.Subnets) == 1 && s.Subnets[0].IsRouted() && !s.Settings.HasRelay
	servers := Servers{Kind: pick(random, kinds), IsOnGateway: canBeOnGateway && random.IntN(3) > 0}
	if servers.Kind == TwoRouters {
		servers.IsOnGateway = canBeOnGateway
	}
	return servers
}

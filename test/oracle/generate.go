// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package oracle

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Traits lists what a test bed can build. A value that is listed twice is chosen twice as often.
type Traits struct {
	Families []Family
	Kinds    []Kind
	Faults   []Fault
	// HasBystander allows a second node with one pod.
	HasBystander bool
	// Servers is empty if the site always has one DHCP server, which is not its gateway.
	Servers []ServerKind
}

// FaultsIn returns the keys of a test bed's table of faults, in a fixed order.
func FaultsIn[Injection any](table map[Fault]Injection) []Fault {
	return slices.Sorted(maps.Keys(table))
}

const maxWorkloads = 4

var (
	gateways4 = []GatewayKind{OrdinaryGateway, OrdinaryGateway, NoGateway, SilentGateway, SmallGateway, PinglessGateway, AnycastGateway}
	// SLAAC needs a router.
	gateways6 = []GatewayKind{OrdinaryGateway, SmallGateway, PinglessGateway}
	kinds6    = []Kind{Pod, DeniedPod, Guest, IdleNIC}

	taggedSubnet = Subnet{netip.MustParsePrefix("10.2.10.0/24"), 10, OrdinaryGateway}
)

// Generate returns the site of a seed. Consecutive seeds go through all faults.
func Generate(seed uint64, traits Traits) Site {
	random := rand.New(rand.NewPCG(seed, 0))
	for {
		s := generateHealthy(random, traits)
		s.Fault = traits.Faults[seed%uint64(len(traits.Faults))]
		s.Victim = pick(random, s.Workloads)
		if !s.canHaveFault() {
			continue
		}
		s.Settings = s.generateSettings(random)
		s.Servers = s.generateServers(random, traits.Servers)
		s.Newcomers = s.generateNewcomers(random)
		if s.Servers.Kind != TwoRouters || s.Servers.IsOnGateway {
			return s
		}
	}
}

func (s Site) generateSettings(random *rand.Rand) Settings {
	hasDHCP := s.Family != IPv6
	canRelay := hasDHCP && len(s.Subnets) == 1 && s.Subnets[0].IsRouted() // The lab's relay serves one subnet.
	return Settings{FrameCap: pick(random, []int{0, 12}), HasRelay: canRelay && random.IntN(2) == 0, OnlyReserved: hasDHCP && random.IntN(2) == 0}
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

func generateHealthy(random *rand.Rand, traits Traits) Site {
	s := Site{Family: pick(random, traits.Families), Suppresses: random.IntN(4) == 0, IsQuiet: random.IntN(3) == 0}
	untagged := generateSubnets(random, s.Family)
	s.Subnets = untagged
	for count := 1 + random.IntN(maxWorkloads); len(s.Workloads) < count; {
		switch kind := pick(random, traits.Kinds); {
		case s.Family == IPv6 && !slices.Contains(kinds6, kind):
		case kind != TaggedVLAN:
			s.add(kind, pick(random, untagged))
		case !s.Suppresses: // The lab's leaves carry no VLAN tags.
			s.Subnets = append(slices.Clip(untagged), taggedSubnet)
			s.add(IdleNIC, pick(random, untagged))
			s.add(TaggedVLAN, taggedSubnet)
		}
	}
	if traits.HasBystander && random.IntN(3) == 0 {
		return s.WithBystander()
	}
	return s
}

// WithBystander returns the site with a pod on a second node, in the first subnet.
func (s Site) WithBystander() Site {
	bystander := s.add(Pod, s.Subnets[0])
	bystander.Name = "bystander"
	bystander.Node = 1
	return s
}

func generateSubnets(random *rand.Rand, family Family) []Subnet {
	if family == IPv6 {
		return []Subnet{{Prefix: Prefix6, Gateway: pick(random, gateways6)}}
	}
	subnets := []Subnet{{Prefix: netip.MustParsePrefix("10.1.192.0/24"), Gateway: pick(random, gateways4)}}
	if random.IntN(3) == 0 {
		subnets = append(subnets, Subnet{Prefix: netip.MustParsePrefix("10.1.193.0/24"), Gateway: pick(random, gateways4)})
	}
	return subnets
}

func (s *Site) add(kind Kind, subnet Subnet) *Workload {
	n := byte(len(s.Workloads))
	w := Workload{Name: fmt.Sprint(kind, n), Kind: kind, Subnet: subnet, NIC: subnet.Host(FirstLeasedHost + 2*n)}
	station := subnet.Host(FirstLeasedHost + 2*n + 1)
	if s.Family == IPv6 {
		w.NIC.Addr = podnet.FromMAC(Prefix6, w.NIC.MAC)
	}
	switch kind {
	case Pod, DeniedPod, Guest:
		w.Hosts = []Host{w.NIC}
	case StaticPod, StaticGuest:
		w.Hosts = []Host{{w.NIC.MAC, subnet.Host(FirstStaticHost + n).Addr}}
	case Hypervisor:
		w.Hosts = []Host{w.NIC, station}
	case Bridge:
		w.Hosts = []Host{station}
	case TaggedVLAN:
		w.NIC.MAC = s.Workloads[n-1].NIC.MAC
		w.Hosts = []Host{w.NIC}
	}
	s.Workloads = append(s.Workloads, w)
	return &s.Workloads[n]
}

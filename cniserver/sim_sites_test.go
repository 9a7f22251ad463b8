// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/oracle"
)

// simTraits leaves out what needs OVN or the kernel: policies, VLAN tags, IPv6 and the leases of pods.
var simTraits = oracle.Traits{
	Families: []oracle.Family{oracle.IPv4},
	Kinds:    []oracle.Kind{oracle.StaticPod, oracle.StaticPod, oracle.Guest, oracle.Guest, oracle.StaticGuest, oracle.Hypervisor, oracle.Bridge, oracle.IdleNIC},
	Faults:   oracle.FaultsIn(simFaults),
}

// TestNoFalseAlarm compares status with the traffic on generated sites, before, during and after a fault.
func TestNoFalseAlarm(t *testing.T) {
	tally := oracle.NewTally(t)
	simulate(t, 2*len(simFaults), failoverNoise, func(s *simulation) { s.testSite(oracle.Generate(s.seed, simTraits), tally) })
	tally.Require(t, map[oracle.Fault]oracle.Score{
		oracle.BindingsLost:         {Seen: 2, First: 2},
		oracle.FlowDropsOne:         {Seen: 2, First: 2},
		oracle.CablePulled:          {Seen: 7, First: 7, Single: 7},
		oracle.GatewayDown:          {Seen: 1, First: 1, Single: 1},
		oracle.SourcesFiltered:      {Seen: 3, First: 3, Single: 3},
		oracle.OneMACAllowed:        {Seen: 2, First: 2},
		oracle.OneMACBlocked:        {Seen: 2, First: 1},
		oracle.LargeFromNodeDropped: {Seen: 5, First: 5, Single: 5},
		oracle.LargeToNodeDropped:   {Seen: 1, First: 1, Single: 1},
		oracle.VLANRemoved:          {Seen: 4, First: 4},
		oracle.PortDeaf:             {Seen: 5, First: 5},
		oracle.PortMute:             {Seen: 5, First: 5},
		oracle.UplinkShrunk:         {Seen: 8, First: 8, Single: 8},
	})
}

// TestOtherNodeNarrowsCauses has the same sites, with a pod on a second node.
func TestOtherNodeNarrowsCauses(t *testing.T) {
	tally := oracle.NewTally(t)
	simulate(t, len(simFaults), failoverNoise, func(s *simulation) { s.testSite(oracle.Generate(s.seed, simTraits).WithBystander(), tally) })
	tally.Require(t, map[oracle.Fault]oracle.Score{oracle.PortMute: {Single: 1}})
}

// TestRareSites repeats seeds that have found faults. Changing the generator changes their sites.
func TestRareSites(t *testing.T) {
	tally := oracle.NewTally(t)
	for name, seed := range map[string]uint64{
		"a flow drops the only sender beside an idle NIC": 1905,
		"only one of four workloads is left":              1335,
		"a leaf and the gateway answer a guest's own ARP": 7445,
		"only a neighbor's requests show an outage":       68,
	} {
		t.Run(name, func(t *testing.T) {
			site := oracle.Generate(seed, simTraits)
			site.Settings = oracle.Settings{}
			simulateSeed(t, seed, failoverNoise, func(s *simulation) { s.testSite(site, tally) })
		})
	}
	tally.RequireAlways(t, map[oracle.Fault]oracle.Score{oracle.BindingsLost: {Seen: 4}})
}

func (s *simulation) testSite(site oracle.Site, tally *oracle.Tally) {
	b := s.buildSite(site)
	trial := oracle.Trial{T: s.t, Site: b.site, Bed: b, Limit: b.site.VerdictTime(), IsExact: true, Tally: tally}
	trial.CheckHealthy()
	s.waitUpTo(30 * time.Second)
	s.log.Info(string(b.site.Fault))
	undo := simFaultOf(b.site.Fault)(b)
	trial.CheckFault()
	trial.CheckLasting()
	s.log.Info("the fault ends")
	undo()
	trial.CheckRepaired()
}

type simInjection func(*simBed) (undo func())

var simFaults = map[oracle.Fault]simInjection{
	oracle.VLANRemoved: atSwitchPort(func(*simBed, simnet.Frame) bool { return true }),
	oracle.PortDeaf:    atSwitchPort(func(_ *simBed, f simnet.Frame) bool { return f.IsOutgoing }),
	oracle.PortMute:    atSwitchPort(func(_ *simBed, f simnet.Frame) bool { return !f.IsOutgoing }),
	oracle.UnicastFiltered: atSwitchPort(func(b *simBed, f simnet.Frame) bool {
		return !f.IsOutgoing && f.Bytes[0]&1 == 0 && !bytes.HasPrefix(f.Bytes, b.node.UplinkMAC())
	}),
	oracle.SourcesFiltered: atSwitchPort(func(b *simBed, f simnet.Frame) bool {
		return f.IsOutgoing && !bytes.HasPrefix(f.Bytes[6:], b.node.UplinkMAC())
	}),
	oracle.OneMACBlocked: atSwitchPort(func(b *simBed, f simnet.Frame) bool { return f.IsOutgoing && b.isFromVictim(f.Bytes) }),
	oracle.OneMACAllowed: atSwitchPort(func(b *simBed, f simnet.Frame) bool { return f.IsOutgoing && !b.isFromVictim(f.Bytes) }),
	oracle.BindingsLost: atSwitchPort(func(_ *simBed, f simnet.Frame) bool {
		p, _ := ether.ParseARP(f.Bytes)
		return f.IsOutgoing && p.Sender.IsGlobalUnicast()
	}),
	oracle.LargeFromNodeDropped: atSwitchPort(func(_ *simBed, f simnet.Frame) bool { return f.IsOutgoing && exceedsSmallMTU(f.Bytes) }),
	oracle.LargeToNodeDropped:   atSwitchPort(func(_ *simBed, f simnet.Frame) bool { return !f.IsOutgoing && exceedsSmallMTU(f.Bytes) }),
	oracle.CablePulled:          changingLink(false, oracle.MTU),
	oracle.UplinkShrunk:         changingLink(true, oracle.SmallMTU),
	oracle.FlowDropsOne: func(b *simBed) func() {
		b.node.Reject(b.isFromVictim)
		return func() { b.node.Reject(func([]byte) bool { return false }) }
	},
	oracle.GatewayDown:       func(b *simBed) func() { return pauseHost(b.gateways[b.site.Victim.Subnet]) },
	oracle.ServerDown:        func(b *simBed) func() { return pauseHost(b.DHCP.Host) },
	oracle.PingsIgnored:      func(b *simBed) func() { return b.ignorePings(b.site.Victim.Subnet, 0) },
	oracle.LargePingsIgnored: func(b *simBed) func() { return b.ignorePings(b.site.Victim.Subnet, 1024) },
}

func atSwitchPort(drops func(*simBed, simnet.Frame) bool) simInjection {
	return func(b *simBed) func() {
		b.node.Drop(func(f simnet.Frame) bool { return drops(b, f) })
		return func() { b.node.Drop(nil) }
	}
}

func changingLink(isUp bool, mtu int) simInjection {
	return func(b *simBed) func() {
		b.node.SetLink(isUp, mtu)
		return func() { b.node.SetLink(true, oracle.MTU) }
	}
}

func pauseHost(h *simnet.Host) (undo func()) {
	h.SetPaused(true)
	return func() { h.SetPaused(false) }
}

// ignorePings makes a gateway ignore the ICMP messages to its own address that are longer than a size.
func (b *simBed) ignorePings(subnet oracle.Subnet, size int) (undo func()) {
	return b.gateways[subnet].Discard(func(frame []byte) bool {
		message, _, isICMP := ether.IPPayload(frame, unix.IPPROTO_ICMP)
		return isICMP && len(message) > size && netip.AddrFrom4([4]byte(frame[ether.HeaderLen+16:])) == subnet.Router()
	})
}

func (b *simBed) isFromVictim(frame []byte) bool {
	return bytes.HasPrefix(frame[6:], b.site.Victim.Hosts[0].MAC)
}

func exceedsSmallMTU(frame []byte) bool { return len(frame) > ether.HeaderLen+oracle.SmallMTU }

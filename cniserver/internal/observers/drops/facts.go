// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// dropOf returns the facts about the drops of one reason. The caller holds m.mu.
func (m *Monitor) dropOf(now time.Time, p port, reason dropreason.Reason, r *record) evidence.Drop {
	facts := p.factsOf(now, reason, r)
	facts.StationRejection, _ = m.cfg.Guests.DecisionOn(p.Attachment, r.newest())
	if reason == dropreason.ForeignAddress {
		facts.AdoptionRejection = m.adoptionRejection(p, r.newest().Source)
	}
	facts.Port = m.describePort(p)
	drop := evidence.Drop{Reason: string(reason), Frames: r.frames, Last: r.last, Ended: r.hasEnded(now), Facts: facts}
	for _, s := range r.samples[max(0, len(r.samples)-maxSamples):] {
		drop.Samples = append(drop.Samples, evidence.Frame(s))
	}
	return drop
}

// describePort returns the facts about a port, its workload and its network. The caller holds m.mu.
func (m *Monitor) describePort(p port) evidence.DropPort {
	facts := p.facts()
	for _, other := range m.cfg.Attachments.OtherInterfaces(p.Attachment) {
		facts.OtherNICs = append(facts.OtherNICs, m.portOf(other).nic())
		if other.Segment() != p.Segment() {
			facts.OtherSubnets = append(facts.OtherSubnets, m.portOf(other).subnets()...)
		}
	}
	lease, _ := m.cfg.Lease(p.Attachment)
	if p.Watched != nil && !lease.Server.IsValid() && p.Watched.State.Lease.Addr.IsValid() {
		lease = p.Watched.State.Lease
	}
	facts.Gateway = lease.Gateway
	facts.Server = lease.Server
	if cluster := m.watches[p.Key()].cluster; cluster != nil {
		facts.Cluster = *cluster
	}
	return facts
}

// factsOf returns the facts that follow from the port and its frames alone.
func (p port) factsOf(now time.Time, reason dropreason.Reason, r *record) *evidence.DropFacts {
	sample := r.newest()
	addr := sample.Source
	if reason == dropreason.OtherDestination {
		addr = sample.Destination
	}
	facts := &evidence.DropFacts{
		Since: r.began, Lasting: r.isLasting(now), ToPeer: now.Sub(r.lastToPeer) <= quietTime,
		Claimed: sample.ClaimsSource() || addr.IsValid() && addr == r.claimed, OffLink: addr.IsValid() && p.isBehindRouter(addr), Port: p.facts(),
	}
	for _, s := range r.samples {
		isAlike := s.Source.IsGlobalUnicast() && s.Source.Is4() == addr.Is4() && !p.isBehindRouter(s.Source)
		if p.IsAudited() && isAlike && s.Source != addr && !slices.Contains(facts.FurtherSources, s.Source) {
			facts.FurtherSources = append(facts.FurtherSources, s.Source)
		}
	}
	return facts
}

func (p port) nic() evidence.NIC {
	return evidence.NIC{Network: p.Network, MAC: p.MAC, Addrs: p.addrs.Addrs()}
}

func (p port) facts() evidence.DropPort {
	facts := evidence.DropPort{
		NIC: p.nic(), Namespace: p.Namespace, NADKey: p.NADKey, VLAN: p.VLAN,
		IsVM: p.IsVM(), IsWatched: p.Watched != nil, IsAudited: p.IsAudited(), HasVF: p.HasVF(), IsRouted: p.Segment().IsRouted(),
		HasDHCP: p.HasIPv4() && !p.StaticOnly, LeasesIPv4: p.LeasesIPv4(),
		Subnets: p.subnets(), VirtualIPs: p.Static.VirtualIPs(), Granted: p.Static.Privileges().Privileges, Adoption: p.Adoption,
	}
	facts.HasAddress = slices.ContainsFunc(p.addrs, func(a portaddr.Address) bool {
		return a.Phase == portaddr.Confirmed && a.Addr().IsGlobalUnicast()
	})
	if p.IsTagged() {
		facts.GuestTag = p.GuestTag()
	}
	for _, station := range p.Stations {
		facts.Stations = append(facts.Stations, station.MAC)
	}
	return facts
}

// adoptionRejection says why a guest can't adopt an address of a range that is open to it, and what to do. It returns "" for
// any other address.
func (m *Monitor) adoptionRejection(p port, addr netip.Addr) string {
	if _, inRange := p.Adoption.RangeOf(addr); !inRange {
		return ""
	}
	for _, rejection := range m.cfg.Guests.AdoptionProblems(p.Attachment) {
		if rejection.Fact.Address == addr {
			return rejection.Message
		}
	}
	return ""
}

// readClusterNetwork looks into the pod's network namespace, once it has drops that the cluster network may explain.
func (m *Monitor) readClusterNetwork(a state.Attachment) {
	isDue := false
	m.update(a, func(w *watch) {
		isDue = w.cluster == nil && (w.history[dropreason.Forwarded] != nil || w.history[dropreason.ForeignAddress] != nil || len(w.findings) > 0)
	})
	if !isDue {
		return
	}
	own, prefixes, err := m.cfg.ClusterNetwork(a, m.cfg.Attachments.OtherInterfaces(a))
	if err != nil {
		m.cfg.Log.Debug("can't read a pod's addresses on the cluster network", "key", a.Key(), "err", err)
		return
	}
	m.update(a, func(w *watch) { w.cluster = &evidence.ClusterNetwork{Own: own, Prefixes: prefixes} })
}

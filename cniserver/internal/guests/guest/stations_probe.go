// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// startStationProbe begins to ask a guest for its stations. Its own address is a further witness, if that may be probed.
func (g *guestPorts) startStationProbe(p *guestPort, now time.Time, asked stations.Probe) {
	nic := p.stations
	isSettled := !now.Before(p.settled) && (p.state.Answered || p.state.Phase == podnet.StateBound)
	g.start(p, func(ctx context.Context, a state.Attachment) {
		if own := g.ownIPv4(a); own.IsValid() && isSettled {
			asked.Witnesses = append(asked.Witnesses, own)
		}
		silent := g.findSilentStations(ctx, a, asked)
		g.finish(p, func(now time.Time) { nic.FinishProbe(now, asked, silent) })
	})
}

// ownIPv4 returns a guest's leased address, or else an adopted one, or the zero Addr.
func (g *guestPorts) ownIPv4(a state.Attachment) netip.Addr {
	lease, _ := g.leaseOf(a)
	adopted, _ := state.AdoptedIPv4(a.Adoption)
	return cmp.Or(lease.Addr.Addr(), adopted.Addr.Addr())
}

// findSilentStations returns the addresses of the stations that a running guest doesn't answer for.
func (g *guestPorts) findSilentStations(ctx context.Context, a state.Attachment, asked stations.Probe) []netip.Addr {
	q := probe.GuestQuestion{Path: probe.To(a), Addrs: asked.Addrs, Witnesses: asked.Witnesses, Runs: asked.GuestRuns, Policy: neigh.GuestStations}
	answers, err := g.askGuest(ctx, q)
	if err != nil {
		g.log.Warn("can't find out whether the DHCP clients behind a guest's NIC still exist", "key", a.Key(), "err", err)
	}
	return slices.DeleteFunc(slices.Clone(asked.Addrs), func(addr netip.Addr) bool { return answers[addr] != probe.No })
}

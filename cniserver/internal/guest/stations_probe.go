// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// probeStations asks the guest for the addresses of some stations, and returns those that it no longer has.
func (g *Tracker) probeStations(ctx context.Context, a state.Attachment, p stations.Probe) []netip.Addr {
	if own := g.settledAddress(a); own.IsValid() {
		p.Witnesses = append([]netip.Addr{own}, p.Witnesses...)
	}
	silent, err := findSilentStations(p, func(addrs []netip.Addr) ([]netip.Addr, error) { return askGuest(ctx, a.HostIfName, addrs) })
	if err != nil {
		g.log.Warn("can't find out whether a guest's stations still exist", "key", a.Key(), "err", err)
	}
	return silent
}

// settledAddress returns the guest's own address if it may be probed, and otherwise the zero Addr.
func (g *Tracker) settledAddress(a state.Attachment) netip.Addr {
	lease, _ := g.leases.Get(a)
	if adopted, ok := state.AdoptedIPv4(a.Adoption); ok && !lease.Addr.IsValid() {
		lease.Addr = adopted.Addr
	}
	g.ports.mu.Lock()
	defer g.ports.mu.Unlock()
	p := g.ports.ports[a.Key()]
	if p == nil || g.keeper.Now().Before(p.settled) || !p.state.Answered && p.state.Phase != podnet.StateBound {
		return netip.Addr{}
	}
	return lease.Addr.Addr()
}

// findSilentStations returns the addresses of a probe that a running guest doesn't answer for. ask returns those of some
// addresses that get no answer.
func findSilentStations(p stations.Probe, ask func([]netip.Addr) ([]netip.Addr, error)) ([]netip.Addr, error) {
	silent, err := ask(p.Addrs)
	if err != nil || len(silent) == 0 {
		return nil, err
	}
	if !p.GuestRuns && len(silent) == len(p.Addrs) {
		silentWitnesses, err := ask(p.Witnesses)
		if err != nil || len(silentWitnesses) == len(p.Witnesses) {
			return nil, err
		}
	}
	return ask(silent) // the guest may have been paused during the first round
}

// askGuest sends ARP probes to a guest, and returns the addresses that get no answer.
func askGuest(ctx context.Context, hostIfName string, addrs []netip.Addr) ([]netip.Addr, error) {
	if len(addrs) == 0 {
		return nil, nil
	}
	link, err := rawlink.Open("", hostIfName, rawlink.Options{})
	if err != nil {
		return nil, err
	}
	defer link.Close()
	silent, err := neigh.FindSilent(ctx, link, link.HardwareAddr(), addrs, neigh.GuestAddress)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	return silent, nil
}

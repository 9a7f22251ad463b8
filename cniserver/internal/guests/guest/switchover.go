// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// headStart is how long Open vSwitch gets to redirect the flows of a port on standby, before the node records the arrival.
// That write wakes the kubelet, the controllers and OVN's daemons, which would compete with it for the node's processors.
const headStart = 10 * time.Millisecond

// advanceSwitchover starts what a guest needs as soon as it has arrived. None of it uses the API.
func (g *guestPorts) advanceSwitchover(p *guestPort, now time.Time) time.Time {
	if !p.hasArrived || p.cancelSwitchover != nil || p.record.SourceVM == "" {
		return time.Time{}
	}
	g.markOtherPortsArrived(p)
	known, entry := p.snapshot(), p.lastEntry
	p.cancelSwitchover = g.start(p, func(ctx context.Context, a state.Attachment) { g.runner.announceArrival(ctx, a, known, entry) })
	g.start(p, g.runner.endStandby)
	if !p.record.Segment().IsRouted() {
		p.retry = now.Add(headStart)
	}
	return time.Time{}
}

// markOtherPortsArrived tells the other ports of a guest about its arrival. A guest need not announce itself on its tagged VLANs.
func (g *guestPorts) markOtherPortsArrived(p *guestPort) {
	for _, a := range g.attachments.OtherInterfaces(p.record) {
		if other := g.ports[a.Key()]; other != nil && !other.hasArrived {
			other.markGuestArrived()
			g.queue.Add(other.key)
		}
	}
}

// announceArrival announces a guest with the addresses that the node knows already, until takeOverGuest has the final ones.
// QEMU's own announcement is RARP, which port security drops. entry may be nil.
func (g *Tracker) announceArrival(ctx context.Context, a state.Attachment, known snapshot, entry *podnet.Entry) {
	if entry != nil {
		now := g.keeper.Now()
		known.state = podapi.MigratedState(now, a.HardwareAddr(), *entry, g.keeper.FromWallClock)
		known.record.Stations = podapi.MigratedStations(now, *entry, a.MaxStations(), g.keeper.FromWallClock)
		if a.IPv6 != nil {
			a.IPv6 = &state.IPv6{Mode: a.IPv6.Mode, Addrs: entry.IPv6()}
		}
	}
	_, _ = g.announce(ctx, a, announcementRound{snapshot: known}) // the rounds after takeOverGuest report a failure
}

// endStandby clears what is left of a port's time on standby. OVN has tracked only one direction of the connections between
// this node's pods and the guest, and would drop their further packets as invalid.
func (g *Tracker) endStandby(ctx context.Context, a state.Attachment) {
	// The take-over of a guest whose addresses the node doesn't follow replaces its port, which cancels ctx.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), announceTimeout)
	defer cancel()
	hadFilter, err := filter.RemoveStandbyFilter(a)
	if hadFilter || a.AwaitsMigration() { // a guest that the node doesn't follow seems to arrive at each start of the daemon
		err = errors.Join(err, g.flushConnections(ctx, a))
	}
	if err != nil {
		g.log.Warn("can't reset the port of a migrated guest; its connections with pods on this node may stall", "key", a.Key(), "err", err)
	}
}

// flushConnections tries to empty a port's conntrack zone until ctx ends.
func (g *Tracker) flushConnections(ctx context.Context, a state.Attachment) error {
	for {
		err := g.vswitch.FlushConnections(ctx, a)
		if err == nil || backoff.Sleep(ctx, firstRetry) != nil {
			return err
		}
	}
}

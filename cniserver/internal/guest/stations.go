// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file carries out what package stations decides. What waits for the network runs in a goroutine of its own.

// runStations works on the queued NICs until ctx ends.
func (g *Tracker) runStations(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	start := func(do func(context.Context)) {
		background.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, taskTimeout)
			defer cancel()
			do(ctx)
		})
	}
	return state.RunWorkers(ctx, g.stations.queue, tasksAtATime, func(key string) { g.processStations(ctx, key, start) })
}

// processStations does the work that is due for an attachment's stations. start runs a function in the background.
func (g *Tracker) processStations(ctx context.Context, key string, start func(func(context.Context))) {
	a, ok := g.attachments.Get(key)
	if ok && a.State == state.Adding { // until its end, only the ADD writes the record
		g.stations.queue.AddAfter(key, firstRetry)
		return
	}
	var nic *stationNIC
	var work stations.Work
	var migrated []state.Station
	ok = ok && g.stations.with(key, func(n *stationNIC, now time.Time) {
		nic, work = n, n.Advance(now)
		migrated, n.migrated = n.migrated, nil
		g.stations.watchOnly(n, n.MACs())
		if at := n.Deadline(now); !at.IsZero() {
			g.stations.queue.AddAfter(key, min(at.Sub(now), longestSleep))
		}
	})
	if !ok {
		return
	}
	for _, s := range migrated {
		start(func(ctx context.Context) { g.announceStation(ctx, a, s) })
	}
	if work.Check != nil {
		start(func(ctx context.Context) { g.checkStation(ctx, a, nic, *work.Check) })
	}
	if work.Probe != nil {
		start(func(ctx context.Context) { g.probeStations(ctx, a, nic, *work.Probe) })
	}
	if work.Write {
		g.writeStations(ctx, nic, work.Stations)
	}
	for _, lease := range work.Release {
		start(func(ctx context.Context) { g.releaseStationLease(ctx, a, lease) })
	}
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	for _, event := range work.Events {
		g.recordEventAbout(ctx, a, event.MAC, event.Event)
	}
}

// writeStations writes a NIC's stations to its record, and then to the annotation. The NIC repeats a write that fails.
func (g *Tracker) writeStations(ctx context.Context, nic *stationNIC, list []state.Station) {
	err := g.attachments.WithLock(ctx, nic.key, state.WorkTimeout, func(ctx context.Context, a state.Attachment) error {
		isCurrent := false
		g.stations.with(nic.key, func(current *stationNIC, _ time.Time) { isCurrent = current == nic })
		if !isCurrent || a.State != state.Live {
			return nil
		}
		a.Stations = list
		g.keepStations(a)
		e, err := g.pods.UpdateStations(ctx, a)
		if err == nil && e.MAC != nil {
			g.stations.onEntry(nic.key, e) // the controller may have answered while no daemon ran
		}
		return err
	})
	if err == nil || ctx.Err() != nil {
		return
	}
	if !errors.Is(err, state.ErrBusy) {
		g.log.Warn("can't write the stations behind a guest's NIC into the annotation; will retry", "key", nic.key, "err", err)
	}
	g.stations.finish(nic, nic.WriteFailed)
}

// keepStations updates an attachment's record, at least in memory.
func (g *Tracker) keepStations(a state.Attachment) {
	if _, err := g.attachments.Keep(a.Key(), a); err != nil {
		g.log.Warn("can't write the record of a guest's stations; keeping it in memory", "pod", a.Namespace+"/"+a.Pod, "ifname", a.IfName, "err", err)
	}
}

func (g *Tracker) checkStation(ctx context.Context, a state.Attachment, nic *stationNIC, check stations.Check) {
	found, err := g.macChecker.CheckStation(ctx, a, check.MAC, check.Addr)
	result := stations.CheckResult{UsedBy: found.UsedBy, Final: found.Final, Err: err}
	g.stations.finish(nic, func(now time.Time) { nic.FinishCheck(now, check, result) })
}

// releaseStationLease releases the lease of a removed station from the node's bridge, unless it is in use again. If that
// fails, the lease just expires.
func (g *Tracker) releaseStationLease(ctx context.Context, a state.Attachment, lease dhcp.Lease) {
	successors := func() (by dhcp.Successors, err error) {
		by.Awaited = a.IPAM != nil && a.IPAM.Release == podnet.ReleaseNever
		by.Instead, _ = g.leases.Get(a)
		g.stations.with(a.Key(), func(nic *stationNIC, _ time.Time) { by.Client = nic.Uses(lease) })
		return by, nil
	}
	if by, _ := successors(); !dhcp.Releasable(g.keeper.Now(), lease, by) {
		return
	}
	err := g.vswitch.NodeAccessTo(a.Segment()).Release(a.WithFrameBudget(ctx), podif.HostMAC(a.ContainerID, a.IfName), lease, successors)
	if err != nil {
		g.log.Warn("can't release the lease of a removed station; it will expire", "key", a.Key(), "mac", lease.HardwareAddr, "address", lease.Addr, "err", err)
	}
}

// inheritStations takes over the stations of a guest that has migrated here, from its entry. They are in the record before
// the node writes that entry again.
func (g *Tracker) inheritStations(ctx context.Context, a state.Attachment, e podnet.Entry) error {
	if a.MaxStations() == 0 {
		return nil
	}
	err := g.attachments.WithLock(ctx, a.Key(), state.WorkTimeout, func(_ context.Context, a state.Attachment) error {
		if a.State != state.Live {
			return nil
		}
		a.Stations = podapi.MigratedStations(g.keeper.Now(), e, a.MaxStations(), g.keeper.FromWallClock)
		g.keepStations(a)
		g.stations.follow(a, true)
		return nil
	})
	if err != nil {
		return fmt.Errorf("take over the stations of virtual machine %s: %w", a.VM, err)
	}
	return nil
}

// announceStation makes the physical network learn that a station is on this node now. QEMU announces only the NIC's own
// MAC address.
func (g *Tracker) announceStation(ctx context.Context, a state.Attachment, s state.Station) {
	if !s.Port.Lease.Addr.IsValid() {
		return // its DHCP client announces it
	}
	ctx, cancel := context.WithTimeout(framebudget.Urgent(a.WithFrameBudget(ctx)), stationAnnounceTimeout)
	defer cancel()
	own := netip.IPv4Unspecified() // so that the ARP isn't mistaken for the station's own use of the address
	if s.Port.Phase == podnet.StateBound {
		own = s.Port.Lease.Addr.Addr()
	}
	link, err := podif.OpenPodEnd(a)
	if err == nil {
		defer link.Close()
		err = dhcp.Announce(ctx, link, s.Port.Lease, own)
	}
	if err != nil {
		g.log.Warn("can't confirm that the physical network knows a migrated station's new location", "key", a.Key(), "mac", s.MAC, "err", err)
	}
}

// stationAnnounceTimeout bounds the announcement of a station. It is longer than announceTimeout, because no other work
// waits for it, and a silent station would stay unreachable until the switches forget its old location.
const stationAnnounceTimeout = 20 * time.Second

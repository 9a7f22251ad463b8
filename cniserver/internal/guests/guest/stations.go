// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/stations"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// advanceStations carries out what package stations decides for a port.
func (g *guestPorts) advanceStations(p *guestPort, now time.Time) time.Time {
	nic := p.stations
	if nic == nil {
		return time.Time{}
	}
	work := nic.Advance(now)
	g.watchStations(p, nic.MACs())
	if check := work.Check; check != nil {
		g.start(p, func(ctx context.Context, a state.Attachment) {
			result := g.runner.checkStation(ctx, a, *check)
			g.finish(p, func(now time.Time) { nic.FinishCheck(now, *check, result) })
		})
	}
	if work.Probe != nil {
		g.startStationProbe(p, now, *work.Probe)
	}
	for _, check := range work.HolderChecks {
		g.start(p, func(ctx context.Context, a state.Attachment) {
			holder := g.runner.askStationHolder(ctx, a, check)
			g.finish(p, func(now time.Time) { nic.FinishHolderCheck(now, check, holder.Answer == probe.Yes, holder.Err) })
		})
	}
	for _, request := range work.Resend {
		g.start(p, func(ctx context.Context, a state.Attachment) {
			hasLeft := g.runner.resendRequest(ctx, a, request)
			g.finish(p, func(time.Time) { nic.FinishResend(request, hasLeft) })
		})
	}
	for _, lease := range work.TakenOver {
		g.start(p, func(ctx context.Context, a state.Attachment) {
			g.runner.askForPeer(ctx, a, lease.HardwareAddr, lease.Addr.Addr(), lease.Gateway)
		})
	}
	for _, lease := range work.Release {
		g.start(p, func(ctx context.Context, a state.Attachment) { g.runner.releaseStationLease(ctx, a, lease) })
	}
	if work.Write {
		p.record.Stations = work.Stations
	}
	p.plan(portTask{sync: work.Write, events: work.Events})
	return nic.Deadline(now)
}

// stationKey returns the watcher's key for a station of an attachment.
func stationKey(key, mac string) string { return key + " " + mac }

// watchStations gives the watcher a port for each of these stations, and for no other of the NIC. The caller holds mu. If a
// port can't be opened, the next call tries again.
func (g *guestPorts) watchStations(p *guestPort, macs []string) {
	if slices.Equal(macs, p.watchedStations) {
		return
	}
	for _, mac := range p.watchedStations {
		if !slices.Contains(macs, mac) {
			g.watcher.Forget(stationKey(p.key, mac))
		}
	}
	var watched []string
	var ignored []net.HardwareAddr
	for _, mac := range macs {
		hw, err := net.ParseMAC(mac)
		if err == nil && !slices.Contains(p.watchedStations, mac) {
			err = g.watcher.Watch(watcher.Port{Key: stationKey(p.key, mac), Interface: p.record.HostIfName, MAC: hw, IsStation: true, ReportsUnicast: true})
		}
		if err != nil {
			g.log.Warn("can't watch a DHCP client behind a guest's NIC; its lease won't be noticed", "key", p.key, "mac", mac, "err", err)
			continue
		}
		watched, ignored = append(watched, mac), append(ignored, hw)
	}
	p.watchedStations = watched
	g.watcher.SetStations(p.key, ignored)
}

func (g *Tracker) checkStation(ctx context.Context, a state.Attachment, check stations.Check) stations.CheckResult {
	found, err := g.macChecker.CheckStation(ctx, a, check.MAC, check.Addr)
	return stations.CheckResult{UsedBy: found.UsedBy, Final: found.Final, Err: err}
}

// resendWait is how long a station's request gets to leave the node, before it counts as dropped by OVN.
const resendWait = 250 * time.Millisecond

// resendRequest sends a station's request through the guest's port, and reports whether it has left the node.
func (g *Tracker) resendRequest(ctx context.Context, a state.Attachment, r stations.Request) (hasLeft bool) {
	link, _, err := g.links.AsWorkload(a, rawlink.Options{})
	if err == nil {
		defer link.Close()
		hasLeft, err = rawlink.SendAndWatch(a.WithFrameBudget(ctx), link, ether.Replayed.AddTo(r.Frame), resendWait)
	}
	if err != nil {
		g.log.Debug("can't send a nested DHCP client's request again; the client will repeat it", "key", a.Key(), "mac", r.MAC, "err", err)
	}
	return hasLeft
}

// releaseStationLease releases the lease of a removed station from the node's bridge, unless it is in use again. If that
// fails, the lease just expires.
func (g *Tracker) releaseStationLease(ctx context.Context, a state.Attachment, lease dhcp.Lease) {
	successors := func() (by dhcp.Successors, err error) {
		by.Awaited = a.IPAM != nil && a.IPAM.Release == podnet.ReleaseNever
		by.Instead, _ = g.leases.Get(a)
		g.ports.update(a.Key(), func(p *guestPort, _ time.Time) { by.Client = p.stations != nil && p.stations.Uses(lease) })
		return by, nil
	}
	if by, _ := successors(); !dhcp.Releasable(g.keeper.Now(), lease, by) {
		return
	}
	// OVN may still lead unicasts for the station to this port, so any reply to a broadcast counts.
	if g.prober.AskNetwork(ctx, probe.NetworkQuestion{NIC: a, Addr: lease.Addr.Addr(), HasHolder: true, AcceptsProxy: true}).Answer == probe.Yes {
		return // the station has moved, and this node's controller has not said so
	}
	err := g.releaser.ReleaseUnlessTaken(ctx, a, lease, successors)
	if err != nil {
		g.log.Warn("can't release the lease of a removed DHCP client behind a guest's NIC; it will expire", "key", a.Key(), "mac", lease.HardwareAddr.String(), "address", lease.Addr, "err", err)
	}
}

// startStationProbe begins to ask a guest for its stations. Its own address can show that it runs, if that may be probed.
func (g *guestPorts) startStationProbe(p *guestPort, now time.Time, asked stations.Probe) {
	nic := p.stations
	isSettled := !now.Before(p.settled) && (p.state.Answered || p.state.Phase == podnet.StateBound)
	g.start(p, func(ctx context.Context, a state.Attachment) {
		if own := g.ownIPv4(a); own.IsValid() && isSettled {
			asked.KnownAddrs = append(asked.KnownAddrs, own)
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
	q := probe.GuestQuestion{Path: probe.To(a), Addrs: asked.Addrs, KnownAddrs: asked.KnownAddrs, Runs: asked.GuestRuns, Policy: neigh.GuestStations}
	answers, err := g.askGuest(ctx, q)
	if err != nil {
		g.log.Warn("can't find out whether the DHCP clients behind a guest's NIC still exist", "key", a.Key(), "err", err)
	}
	return slices.DeleteFunc(slices.Clone(asked.Addrs), func(addr netip.Addr) bool { return answers[addr] != probe.No })
}

// forgetDepartedStations makes the node's bridges forget the stations that an attachment's stored record admits, but its next
// one doesn't. Another guest may have them now.
func (g *Tracker) forgetDepartedStations(next state.Attachment) {
	stored, _ := g.attachments.Get(next.Key())
	var departed []string
	for _, was := range stored.Stations {
		remains := slices.ContainsFunc(next.Stations, func(s state.Station) bool { return s.MAC == was.MAC && s.Admitted })
		if was.Admitted && !remains {
			departed = append(departed, was.MAC)
		}
	}
	if len(departed) == 0 {
		return
	}
	g.vswitch.FlushLearnedMACs(next.Segment())
	if err := podif.ForgetLearnedMACs(next, departed); err != nil {
		g.log.Warn("can't remove the MAC addresses of departed DHCP clients from the bridge in a VM's pod; they will expire", "key", next.Key(), "err", err)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// whyLayer2Unsupported says why there can be no layer2 or layer3 networks; "" if there can.
func whyLayer2Unsupported(zone string, features databaseFeatures) string {
	if zone != "" && !features.hasSwitchPeers {
		return "needs OVN 25.03 or later if there are zones: the northbound database can't join two switches"
	}
	if !features.hasDHCPRelay {
		return "needs OVN 24.09 or later: the northbound database has no table DHCP_Relay"
	}
	return ""
}

// followChassis has the loop store the chassis whenever they have changed. Gateway nodes are found by them.
func (l *loop) followChassis(view *sbdb.View) {
	var due atomic.Bool
	view.FollowChassis(func() {
		if due.Swap(true) {
			return
		}
		l.pending.call(func(Database) {
			due.Store(false)
			byHost, hostsKnown := view.ChassisByHost()
			networks, networksKnown := view.PhysicalNetworks()
			if hostsKnown && networksKnown {
				l.zone.setChassis(byHost)
				l.state.SetChassis(byHost)
				l.state.SetPhysicalNetworks(networks)
			}
		})
	})
}

// A transit switch goes on sending to the former gateway node until it hears the router from the new one. So the controller makes
// it forget the router's MAC address. It repeats that for a while, because the former router may not have stopped yet.
const forgetRouterEvery, forgetRouterFor = time.Second, 30 * time.Second

// routerMove is the last change of a router's location.
type routerMove struct {
	to derived.RouterLocation
	at time.Time
}

// followRouter corrects what a transit switch has learned about the router. location is nil if there is no such switch.
func (l *loop) followRouter(k rowgroup.Key, location *derived.RouterLocation) {
	if location == nil || l.learning.sb == nil {
		delete(l.routerMoves, k)
		return
	}
	now := time.Now()
	if l.routerMoves[k].to != *location || location.IsUnsettled {
		l.routerMoves[k] = routerMove{*location, now}
	}
	elapsed := now.Sub(l.routerMoves[k].at)
	if elapsed < forgetRouterFor {
		l.state.DueAt(k, now.Add(forgetRouterEvery+elapsed/2))
	}
	l.learning.tasks.add(k.String(), func(ctx context.Context) {
		writing, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		if err := l.learning.sb.ForgetMACElsewhere(writing, location.MAC, location.SwitchKey, location.PortKey); err != nil && ctx.Err() == nil {
			l.log.Debug("can't remove a router's former location from the southbound database; trying again", "network", k.Network(), "err", err)
			l.pending.call(func(Database) { l.state.DueAt(k, time.Now().Add(recallAfter)) })
		}
	})
}

// OVN's own probes (see layer2.go in package netdef) miss a new MAC address of a router's next hop in three cases. With central
// databases, the gateway node probes only if its own pods send to the site. Releases before 24.09.3 don't probe. And OVN's commit
// 59c7361e2, which follows 26.03.2, sends the probe to the old MAC address.
//
// So the controller makes the router forget its next hop, and ask again. That loses packets if the MAC address was right, and so it
// takes three signs: a port has the problem SiteUnreachable, no port of the network is reachable, and OVN has stopped refreshing the
// MAC binding. The last alone proves nothing, since ovn-controller may be down, or its clock wrong.
const (
	// nextHopStaleAfter is the age at which a MAC binding is no longer being refreshed. OVN does that at least every 12 seconds, or 24
	// in 24.09.0, until 32 seconds after the neighbor's last packet.
	nextHopStaleAfter = 25 * time.Second
	// nextHopCheckInterval brings the sum to 59 seconds.
	nextHopCheckInterval = 2 * time.Second
)

// silentNextHops holds the next hops of the ports that don't reach the site.
type silentNextHops struct {
	byPort      map[rowgroup.Key]derived.Neighbor
	isScheduled bool
}

// setSilentNextHop notes which next hop a port doesn't reach; nil for none.
func (l *loop) setSilentNextHop(k rowgroup.Key, hop *derived.Neighbor) {
	if hop == nil || l.learning.sb == nil {
		delete(l.nextHops.byPort, k)
		return
	}
	l.nextHops.byPort[k] = *hop
	if !l.nextHops.isScheduled {
		l.forgetStaleNextHops()
	}
}

// forgetStaleNextHops removes the stale MAC bindings of the silent next hops, and repeats that as long as there are any.
func (l *loop) forgetStaleNextHops() {
	hops := sets.New(slices.Collect(maps.Values(l.nextHops.byPort))...)
	l.nextHops.isScheduled = len(hops) > 0
	if len(hops) == 0 {
		return
	}
	maps.DeleteFunc(hops, func(hop derived.Neighbor, _ sets.Empty) bool { return l.state.ReachesSite(hop.Network) })
	staleBefore := time.Now().Add(-nextHopStaleAfter)
	l.learning.tasks.add("next hops", func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		for hop := range hops {
			port := topology.OverlayOf(hop.Topology, hop.Network).RouterToUplink()
			if err := l.learning.sb.ForgetStaleNeighbor(ctx, port, hop.Addr, staleBefore); err != nil {
				l.log.Debug("can't make a router ask for its next hop again; will retry", "network", hop.Network, "err", err)
			}
		}
		time.AfterFunc(nextHopCheckInterval, func() {
			l.pending.call(func(Database) { l.forgetStaleNextHops() })
		})
	})
}

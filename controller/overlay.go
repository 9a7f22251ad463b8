// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// overlayObstacle says why there can be no layer2 networks; "" if there can.
func overlayObstacle(zone string, features databaseFeatures) string {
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
)

func (s *southboundFake) ForgetStaleNeighbor(_ context.Context, routerPort string, ip netip.Addr, before time.Time) error {
	s.do(func() {
		if routerPort == topology.Layer2("net").RouterToUplink() && ip.String() == "10.1.0.1" && s.nextHopConfirmed.Before(before) {
			s.nextHopConfirmed = time.Time{}
		}
	})
	return nil
}

func podWithVerdict(verdict string) string {
	return strings.Replace(fixture.Pod("p1", mac1, "192.0.2.7/24"), `"ipam_mode"`, `"dhcp":{"reachability":{"verdict":"`+verdict+`"}},"ipam_mode"`, 1)
}

func TestRouterForgetsOnlySilentNextHop(t *testing.T) {
	// OVN derives these times from the router's lowest threshold.
	const confirmsFor, confirmsEvery = 32 * time.Second, 12 * time.Second
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		isKeptFor := func(d time.Duration) (isKept bool) {
			s.do(func() { s.nextHopConfirmed = time.Now() })
			time.Sleep(d)
			s.do(func() { isKept = !s.nextHopConfirmed.IsZero() })
			return isKept
		}
		b.wantRouterWith("at first", "/32:32;")
		b.change(podWithVerdict("unreachable"))
		for range 10 {
			if !isKeptFor(confirmsEvery) {
				b.t.Fatal("the router has forgotten a next hop that answers other nodes")
			}
		}
		if isKeptFor(55*time.Second - confirmsFor) {
			b.t.Error("the router still has the MAC address 55 seconds after the next hop's last packet")
		}
		b.change(podWithVerdict("reachable"))
		if !isKeptFor(time.Hour) {
			b.t.Error("the router has forgotten a next hop that works, as it does while ovn-controller is down")
		}
	}, overlayNAD, podWithVerdict("reachable"))
}

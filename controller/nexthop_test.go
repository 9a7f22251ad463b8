// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func (s *southboundFake) ForgetStaleNeighbor(_ context.Context, routerPort string, ip netip.Addr, before time.Time) error {
	s.do(func() {
		if routerPort == topology.Layer2("net").RouterToUplink() && ip.String() == "10.1.0.1" && s.nextHopConfirmed.Before(before) {
			s.nextHopConfirmed = time.Time{}
		}
	})
	return nil
}

// probedPod returns the n-th pod, which is unreachable for a reason unless that is empty.
func probedPod(n int, reason string) string {
	fields := `"dhcp":{"reachability":{"verdict":"reachable"}},`
	if reason != "" {
		fields = `"dhcp":{"reachability":{"verdict":"unreachable"}},"node_problems":{"problems":[{"reason":"` + reason + `"}]},`
	}
	pod := fixture.Pod(fmt.Sprint("p", n), fmt.Sprint("0a:00:00:00:00:0", n), fmt.Sprintf("192.0.2.1%d/24", n))
	return strings.Replace(pod, `"ipam_mode"`, fields+`"ipam_mode"`, 1)
}

func TestRouterForgetsOnlySilentNextHop(t *testing.T) {
	// OVN derives these times from the router's lowest threshold.
	const confirmsFor, confirmsEvery = 32 * time.Second, 24 * time.Second
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		isKeptFor := func(d time.Duration) (isKept bool) {
			s.do(func() { s.nextHopConfirmed = time.Now() })
			time.Sleep(d)
			s.do(func() { isKept = !s.nextHopConfirmed.IsZero() })
			return isKept
		}
		b.wantRouterWith("at first", "/32:32;")
		for _, reasons := range [][2]string{{"", ""}, {podevent.LargePacketsLost, podevent.LargePacketsLost}, {"", podevent.SiteUnreachable}} {
			b.change(probedPod(1, reasons[0]))
			b.change(probedPod(2, reasons[1]))
			if !isKeptFor(5 * time.Minute) {
				b.t.Errorf("with the problems %q, the router has forgotten a next hop that works", reasons)
			}
		}
		b.change(probedPod(1, podevent.SiteUnreachable))
		for range 10 {
			if !isKeptFor(confirmsEvery) {
				b.t.Fatal("the router has forgotten a next hop that answers other zones")
			}
		}
		if isKeptFor(time.Minute - confirmsFor) {
			b.t.Error("the router still has the MAC address a minute after the next hop's last packet")
		}
	}, overlayNAD)
}

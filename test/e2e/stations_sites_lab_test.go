//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

func TestSiteStationsAcrossZones(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	example := readNestedGuestsExample(t)
	a, b := startTwoZonesWith(t, example.options(1))
	testStations(a, b, example)
}

// TestSiteStationsOfAnsweredGuest has a guest that OVN answers, while its stations ask the site's server.
func TestSiteStationsOfAnsweredGuest(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	example := readNestedGuestsExample(t)
	w := newWorld(t, example.options(2))
	a, b := worldNode{w, 0}, worldNode{w, 1}
	w.setIPAM(podnet.IPAM{Answer: podnet.AnswerOVN})
	h := a.startHypervisor(example)
	s := h.startStation(1)
	addr := h.waitForPinned(s, 1)
	if lease := w.lease(s.MAC.String()); lease == nil {
		t.Error("the site's server has no lease for the station")
	}
	h.vm, h.at = migrate(h.guest, h.vm, a, b, "target"), b
	b.waitForMACLearned(s.MAC)
	w.waitForReachable(addr.String())
	h.waitForPinned(h.startStation(2), 1)
	w.must(h.guest.Renew())
	w.waitForDHCPEvent(h.guest, h.addr, "renew", 1)
	h.waitForElement(s.MAC, addr.String()+" 0.0.0.0")
	w.assertMatchesParsed()
}

// TestSiteGuestWithAnothersClientID has a guest without privileges send a pod's client identifier. The node doesn't change
// its messages, so only dnsmasq's dhcp-ignore-clid keeps the pod from losing its gateway.
func TestSiteGuestWithAnothersClientID(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newSiteWorld(t)
	w.startServer(lab.SiteConfig{Kind: lab.ServerDnsmasq, ByMAC: true})
	victim := w.attachMember("default", "victim", 0, nil)
	v := w.startVM(w.machineOnLAN("guest"), 0)
	g := w.bootGuestOnline(v)
	w.must(g.Stop(t.Context()))
	w.waitForPing("sandbox-default-victim", w.Lab.Phys.Gateway.String())
	stopPings := w.startLosslessPings("sandbox-default-victim", w.Lab.Phys.Gateway)
	g.ClientArgs = []string{"-C", "-x", "0x3d:01" + hex.EncodeToString(victim.mac)}
	w.must(g.Start(t.Context()))
	w.waitForDHCPEvent(g, v.addr, "bound", 2)
	w.assertGatewayHasNoEntry(victim.addr, v.mac)
	stopPings()
}

// TestSiteStationsCycle has a guest whose containers vanish without a RELEASE. They must not use up the server's pool.
func TestSiteStationsCycle(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	const granted, started = 3, 8
	example := readNestedGuestsExample(t)
	w := newWorld(t, example.options(1))
	h := worldNode{w, 0}.startHypervisor(example)
	var all []*lab.Guest
	for n := range byte(started) {
		s := h.startStation(n)
		h.waitForPinned(s, 1)
		w.must(s.Stop(t.Context()))
		all = append(all, s)
	}
	w.eventually(func() string {
		leased := slices.DeleteFunc(slices.Clone(all), func(s *lab.Guest) bool { return w.lease(s.MAC.String()) == nil })
		if len(leased) != granted {
			return fmt.Sprintf("the server has leases for %d stations, want %d", len(leased), granted)
		}
		return ""
	})
}

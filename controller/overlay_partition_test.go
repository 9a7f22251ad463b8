// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These are the MAC addresses of the router of overlayNAD. All zones and releases must agree on them.
const sharedRouterMAC, routerOnN1, routerOnN2 = "0a:58:0a:01:00:32", "0a:59:fe:0b:3e:90", "0a:59:77:ca:c6:32"

func (b *bench) wantRouterWith(when, text string) {
	b.t.Helper()
	synctest.Wait()
	if rows := b.db.String(); !strings.Contains(rows, text) {
		b.t.Errorf("%s, the rows lack %s:\n%s", when, text, rows)
	}
}

// The zone n2 has lost the API, and doesn't see that its node is no longer ready.
func TestRoutersOfTwoZonesShareNoMAC(t *testing.T) {
	startBenchInZone(t, "n2", func(b *bench) {
		time.Sleep(time.Hour)
		b.wantRouterWith("without news", sharedRouterMAC)
	}, overlayNAD, nodeWithID(1, "True"), nodeWithID(2, "True"))
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantRouterWith("after the failover", routerOnN1)
		b.change(cordonedNodeWithID(2))
		b.wantRouterWith("until it moves again", routerOnN1)
	}, overlayNAD, nodeWithID(1, "True"), nodeWithID(2, "Unknown"))
	startBenchInZone(t, "n2", func(b *bench) {
		b.wantRouterWith("after a failover to the cordoned first node", routerOnN2)
	}, overlayNAD, nodeWithID(1, "Unknown"), cordonedNodeWithID(2))
}

func cordonedNodeWithID(id int) string {
	return nodeWithID(id, "True") + "\nspec: {unschedulable: true}"
}

func TestRouterKeepsSharedMACInMaintenance(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantRouterWith("after a cordon", sharedRouterMAC)
		b.change(nodeWithID(2, "Unknown"))
		b.wantRouterWith("while the first node restarts", sharedRouterMAC)
	}, overlayNAD, nodeWithID(1, "True"), cordonedNodeWithID(2))
	startBenchInZone(t, "n2", func(b *bench) {
		b.wantRouterWith("without a standby", sharedRouterMAC)
	}, overlayNAD, nodeWithID(1, "Unknown"), nodeWithID(2, "True"))
}

func TestRouterProbesQuicklyWhileNodeReturns(t *testing.T) {
	const usual, quick = "/32:32;600", "/32:4;600"
	startBenchInZone(t, "n2", func(b *bench) {
		b.wantRouterWith("while the other node is away", usual)
		b.m.set(t, strings.Replace(nodeWithID(1, "True"), "Ready,", "Ready, lastTransitionTime: '"+time.Now().Format(time.RFC3339)+"',", 1))
		b.wantRouterWith("while it returns", quick)
		time.Sleep(3 * time.Minute)
		b.wantRouterWith("when it is back", usual)
	}, overlayNAD, nodeWithID(1, "Unknown"), nodeWithID(2, "True"))
}

func TestPodCannotTakeMACOfOtherZonesRouter(t *testing.T) {
	onUplink := strings.Replace(nadOnVLAN("lan", "7"), `"name":"net"`, `"name":"lan","physicalNetworkName":"net"`, 1)
	pod := strings.Replace(fixture.Pod("p1", routerOnN2, ""), "ns/net", "ns/lan", 1)
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantRouters("on standby", 0)
		b.wantProblem("with the router's MAC address", podevent.MACAddressInUse)
	}, overlayNAD, onUplink, pod, nodeWithID(1, "True"), nodeWithID(2, "True"))
}

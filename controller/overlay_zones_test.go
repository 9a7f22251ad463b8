// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

func nodeWithID(id int, ready string) string {
	return fmt.Sprintf("kind: Node\nmetadata: {name: n%d, annotations: {k8s.ovn.org/node-id: '%[1]d'}}\nstatus: {conditions: [{type: Ready, status: '%s'}]}", id, ready)
}

func (b *bench) wantRouters(when string, want int) {
	b.t.Helper()
	synctest.Wait()
	if got := len(b.db.All().Routers); got != want {
		b.t.Errorf("%s, the zone has %d routers, want %d", when, got, want)
	}
}

func TestOverlayNeedsOneNodeWithID(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantRows("without an ID")
		b.wantProblem("without an ID", `node "n1" has no annotation k8s.ovn.org/node-id`)
	}, overlayNAD, nodeYAML("n1", "True"))
	startBenchInZone(t, "global", func(b *bench) {
		b.wantRows("with two nodes")
		b.wantProblem("with two nodes", "needs a zone for each node")
	}, overlayNAD, nodeWithID(1, "True"), nodeWithID(2, "True"))
}

func TestOverlayInZonesNeedsSwitchPeers(t *testing.T) {
	old := databaseFeatures{hasDHCPRelay: true}
	if inZone, central := whyLayer2Unsupported("n1", old), whyLayer2Unsupported("", old); !strings.Contains(inZone, "OVN 25.03") || central != "" {
		t.Errorf("got %q in a zone, and %q without", inZone, central)
	}
}

func TestRouterFollowsGatewayNode(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantRouters("on standby", 0)
		b.m.set(t, nodeWithID(2, "Unknown"))
		b.wantGateways("while the first is dead", "n1")
		b.m.set(t, strings.Replace(nodeWithID(2, "True"), "Ready,", "Ready, lastTransitionTime: '"+time.Now().Format(time.RFC3339)+"',", 1))
		b.wantRouters("while it starts", 1)
		time.Sleep(3 * time.Minute)
		b.wantRouters("when it is back", 0)
	}, overlayNAD, nodeWithID(1, "True"), nodeWithID(2, "True"))
}

func TestRouterStaysForPodsOfOtherZones(t *testing.T) {
	startBenchInZone(t, "n2", func(b *bench) {
		b.wantRouters("at first", 1)
		b.change("- NetworkAttachmentDefinition ns/net")
		b.stop()
		b.start()
		b.wantRouters("without the NAD", 1)
		b.change("- Pod ns/p1")
		b.wantRows("without the pod")
	}, overlayNAD, nodeWithID(1, "True"), nodeWithID(2, "True"), fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.7/24"))
}

func TestTunnelKeyIsExclusive(t *testing.T) {
	withKey := func(key int) string {
		return created(2020, edited(overlayNAD, `name: net`, `name: copy`, `"net"`, `"copy"`, `ns/net`, `ns/copy`, `"nodes"`, fmt.Sprintf(`"tunnelKey":%d,"nodes"`, key)))
	}
	const derived = 16044993 // all zones and releases must agree on it
	startBenchInZone(t, "n2", func(b *bench) {
		b.wantRouters("at first", 1)
		b.m.set(t, withKey(derived))
		b.wantRouters("with the same key", 1)
		b.wantProblem("with the same key", `is in use by network "net": set ipam.relay.tunnelKey`)
		b.m.set(t, withKey(derived+1))
		b.wantRouters("with another key", 2)
	}, overlayNAD, nodeWithID(1, "True"), nodeWithID(2, "True"))
}

func TestTransitSwitchFollowsRenamedNetwork(t *testing.T) {
	renamed := strings.Replace(overlayNAD, `"name":"net"`, `"name":"new"`, 1)
	startBenchInZone(t, "n2", func(b *bench) {
		b.wantRouters("at first", 1)
		b.m.set(t, renamed)
		b.wantRouters("with the new name", 1)
		if rows := b.db.String(); strings.Contains(rows, "net_ovn_layer2") {
			t.Errorf("the old network has rows:\n%s", rows)
		}
	}, overlayNAD, nodeWithID(1, "True"), nodeWithID(2, "True"), fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.7/24"))
}

func TestOverlayIsNotBlamedForDeletedNode(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.change("- Node /n1")
		b.wantZoneSynced("without the Node", 0)
		b.wantProblem("without the Node", "")
		b.change(nodeYAML("n1", "True"))
		b.wantProblem("without an ID", "has no annotation k8s.ovn.org/node-id")
	}, overlayNAD, nodeWithID(1, "True"))
}

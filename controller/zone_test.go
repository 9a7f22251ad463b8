// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// recording returns a file that was recorded from OVN-Kubernetes.
func recording(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile("testdata/ovn-kubernetes/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// recordedNode returns a node as OVN-Kubernetes annotates it today, without a zone.
func recordedNode(t testing.TB, name string) string {
	return `{"kind": "Node", "metadata": {"name": "` + name + `", "annotations": ` + recording(t, "node-annotations-master.json") + `}}`
}

func TestNodeWithoutZoneAnnotation(t *testing.T) {
	for zone, ports := range map[string][]string{"n1": {port1}, "global": {port1}, "n2": nil} {
		startBenchInZone(t, zone, func(b *bench) {
			b.wantNetworkAnd("in zone "+zone, ports...)
		}, fixture.NAD, fixture.Pod("p1", mac1, ""), recordedNode(t, "n1"), recordedNode(t, "n2"))
	}
}

func TestNodeLosesZoneAnnotation(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.change(recordedNode(t, "n1"))
		b.wantNetworkAnd("without the annotation", port1)
	}, fixture.NAD, fixture.Pod("p1", mac1, ""), zonedNode("n1", "n1", "True"))
}

func TestZoneGetsNetworksBeforeItsFirstNode(t *testing.T) {
	startBenchInZone(t, "z1", func(b *bench) { b.wantNetworkAnd("without a node") }, fixture.NAD)
}

func TestZoneWithoutNode(t *testing.T) {
	const reason = `has no node`
	startBench(t, func(b *bench) {
		b.stop()
		before := b.db.String()
		var log bytes.Buffer
		c := &Controller{}
		c.running.Store(true)
		b.zone = "z1"
		b.prepare = func(l *loop, _ *memory) {
			l.log = slog.New(slog.NewTextHandler(&log, nil))
			c.loop, c.pending = l, l.pending
		}
		b.start()
		b.change("- Pod ns/p2")
		time.Sleep(2 * unboundAfter)
		synctest.Wait()
		if d := cmp.Diff(before, b.db.String()); d != "" {
			t.Errorf("rows (-before +now):\n%s", d)
		}
		if err := c.Ready(); err == nil || !strings.Contains(err.Error(), `"z1" `+reason) {
			t.Errorf("Ready() = %v", err)
		}
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, reason) {
			t.Errorf("log: %s", got)
		}
		if got := c.ask(b.t.Context(), evidence.Question{Namespace: "ns", Pod: "p1", NADKey: "ns/net"}); !strings.Contains(got.ZoneError, reason) {
			t.Errorf("answer to trace: %+v", got)
		}
		b.wantProblem("without a node", "MultiNetworkPolicy ns/peers: "+podevent.NetworkUnusable)

		b.change(zonedNode("n1", "z1", "True"))
		b.wantNetworkAnd("with a node", port1)
		b.wantProblem("with a node", "")
		if err := c.Ready(); err != nil {
			t.Errorf("with a node, Ready() = %v", err)
		}
	}, fixture.NAD, everybody, fixture.Pod("p1", mac1, "192.0.2.7/24"), fixture.Pod("p2", "0a:00:00:00:00:02", ""), recordedNode(t, "n1"))
}

func TestMigrationBetweenNodeZones(t *testing.T) {
	for source, want := range map[string][]string{"n0": {"pod2"}, "global": {"pod2", "pod2"}} {
		migrate(t, []string{source, "n1"}, func(v *moving) {
			v.m.set(t, recordedNode(t, "n0"))
			v.m.set(t, recordedNode(t, "n1"))
			target := v.launch(1, true)
			v.settle()
			v.wantGuest("before the migration", "pod1")
			v.zones[0].stop()
			v.hear(target)
			v.settle()
			v.wantGuest("until the source's zone yields", "pod1")
			v.start(v.zones[0])
			v.settle()
			if d := cmp.Diff(want, v.enabled()); d != "" { // n1 is in zone global, too
				t.Errorf("from zone %s: enabled ports (-want +got):\n%s", source, d)
			}
		})
	}
}

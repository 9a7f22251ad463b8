// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/dependency"
)

func TestZoneMetric(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantZoneSynced("while the zone has no node", 0)
		b.change(nodeYAML("n1", "True"))
		b.wantZoneSynced("with a node", 1)
		watch := b.loop.dependencies.Track(dependency.APIRead)
		watch.Report(errors.New("no token"))
		b.wantZoneSynced("while the API server may be restarting", 1)
		time.Sleep(time.Minute)
		b.wantZoneSynced("without the API", 0)
		watch.Report(nil)
		b.wantZoneSynced("after the repair", 1)
		b.stop()
		b.wantZoneSynced("without a session", 0)
	}, fixture.NAD)
}

func (b *bench) wantZoneSynced(when string, want float64) {
	b.t.Helper()
	synctest.Wait()
	registry := prometheus.NewRegistry()
	if err := (&Controller{loop: b.loop}).register(registry); err != nil {
		b.t.Fatal(err)
	}
	families, err := registry.Gather()
	if err != nil {
		b.t.Fatal(err)
	}
	for _, family := range families {
		m := family.Metric[0]
		if family.GetName() == "ovn_dhcp_ipam_controller_zone_synced" && m.Label[0].GetValue() == b.zone && m.Gauge.GetValue() == want {
			return
		}
	}
	b.t.Errorf("%s: the metric of zone %s is not %v", when, b.zone, want)
}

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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

func TestZoneMetric(t *testing.T) {
	startBenchInZone(t, "n1", func(b *bench) {
		b.wantZoneSynced("while the zone has no node", 0)
		b.change(nodeYAML("n1", "True"))
		b.wantZoneSynced("with a node", 1)
		watch := b.loop.dependencies.Track(dependency.APIRead)
		watch.Report(nil)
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

func TestZoneNeedsOneChassis(t *testing.T) {
	for name, c := range map[string]struct {
		zone      string
		byHost    map[string][]string
		isFailing bool
	}{
		"by name":          {"z", map[string][]string{"host": {"n1"}}, false},
		"by host name":     {"z", map[string][]string{"n2": {"id"}}, false},
		"only remote ones": {"z", map[string][]string{"n3": {"id"}}, true},
		"none":             {"z", nil, true},
		"no zones":         {"", nil, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var list dependency.List
			z := newZoneCheck(c.zone, &list)
			z.nodes = map[string]string{"n1": "n1", "n2": "n2"}
			z.setChassis(c.byHost)
			time.Sleep(time.Minute)
			if err := list.States().Err(); (err != nil) != c.isFailing {
				t.Errorf("%s: got %v, want an error: %t", name, err, c.isFailing)
			}
		})
	}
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

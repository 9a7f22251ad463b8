// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

func TestOnlyInterconnectExpectsZoneControllers(t *testing.T) {
	for form, want := range map[installation.Form]string{installation.Interconnect: "node1", installation.Beside: "", installation.InPlace: ""} {
		registry := prometheus.NewRegistry()
		registry.MustRegister(zoneMetric(form, "node1"))
		families, err := registry.Gather()
		var got string
		for _, family := range families {
			got += family.Metric[0].Label[0].GetValue()
		}
		if err != nil || got != want {
			t.Errorf("%s: zone = %q, error = %v, want %q", form, got, err, want)
		}
	}
}

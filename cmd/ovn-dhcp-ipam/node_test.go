// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

// TestDHCPPluginCheck repairs a node step by step. Each problem must be named, and logged only once.
func TestDHCPPluginCheck(t *testing.T) {
	dir := t.TempDir()
	var log strings.Builder
	check := &dhcpPluginCheck{plugin: filepath.Join(dir, "dhcp"), socket: filepath.Join(dir, "sock"), log: slog.New(slog.NewTextHandler(&log, nil))}
	assertProblem := func(want string) {
		t.Helper()
		log.Reset()
		for range 2 {
			err := check.ready(t.Context())
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("the log doesn't have %q once:\n%s", want, &log)
		}
	}
	installPlugin := func(program string) {
		t.Helper()
		if err := os.WriteFile(check.plugin, []byte(program), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	assertProblem("paths.cniBin")
	installPlugin("#!/no/such/loader\n")
	assertProblem("statically linked")
	installPlugin("#!/bin/sh\n" + `echo '{"cniVersion": "1.0.0", "supportedVersions": ["1.0.0"]}'`)
	assertProblem("dhcpPlugin.daemon=true")
	daemon, err := net.Listen("unix", check.socket)
	if err != nil {
		t.Fatal(err)
	}
	if err := check.ready(t.Context()); err != nil {
		t.Errorf("with the plugin and its daemon: %v", err)
	}
	daemon.Close()
	assertProblem("has no daemon")
	check.socket = ""
	if err := check.ready(t.Context()); err != nil {
		t.Errorf("without a socket to check: %v", err)
	}
}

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

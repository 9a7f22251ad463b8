//go:build lab && kernel

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestThroughput prints the guests' throughput in the machine of "make test-kernel", where the whole benchmark would be too slow.
// It fails if a guest can't connect, and doesn't judge the figures.
func TestThroughput(t *testing.T) {
	s := site.New(t, site.Options{Bin: os.Getenv(site.BinEnv), ControllerArgs: []string{"--static-ranges", stationGrants}})
	if err := s.PutNetwork(s.LAN()); err != nil {
		t.Fatal(err)
	}
	var results table
	if err := new(bench).measureThroughput(t.Context(), s, &results); err != nil {
		t.Fatal(err)
	}
	for _, r := range results.rows {
		t.Logf("%s: %s, %s", r.figure, r.got, r.yardstick)
	}
}

func TestMain(m *testing.M) { lab.Main(m, site.Fetch) }

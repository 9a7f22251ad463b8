// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package portlimit

import (
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
)

// TestBacklogNeedsKernelDatapath has one reserved port, and a file in place of the sysctl.
func TestBacklogNeedsKernelDatapath(t *testing.T) {
	for name, c := range map[string]struct {
		datapath, sysctl string
		warns            bool
	}{
		"too small":          {`""`, "23\n", true},
		"large enough":       {"system", "24\n", false},
		"userspace datapath": {"netdev", "23\n", false},
		"no sysctl":          {"system", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			g := startGate(t, c.datapath)
			g.backlogFile = filepath.Join(t.TempDir(), "netdev_max_backlog")
			if c.sysctl != "" {
				if err := os.WriteFile(g.backlogFile, []byte(c.sysctl), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var a state.Attachment
			a.Network = "lan"
			if _, err := g.Reserve(t.Context(), a); err != nil {
				t.Fatal(err)
			}
			if got := g.Usage(t.Context(), a.Segment()).Backlog; (got != nil) != c.warns {
				t.Errorf("the segment's backlog is reported as %+v", got)
			}
			if got := g.backlogWarningOfFullestSegment(t.Context()); (got != nil) != c.warns {
				t.Errorf("the node's backlog is reported as %+v", got)
			}
		})
	}
}

func startGate(t *testing.T, datapath string) *Gate {
	log := slog.New(slog.DiscardHandler)
	db := cnitest.StartSwitchDatabase(t)
	db.Vsctl(t, "set", "Bridge", "br-int", "datapath_type="+datapath)
	sw, err := vswitch.New(string(db), "node", "plugin", nil, log)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = sw.Run(t.Context()) })
	return New(Config{Switch: sw, Attachments: cnitest.NewStore(t), Log: log})
}

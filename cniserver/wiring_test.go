// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestChecksAreComplete checks that each check has the required fields, and a name of its own.
func TestChecksAreComplete(t *testing.T) {
	seen := map[reconcile.Name]bool{}
	for _, c := range newUnstartedServer(t).checks() {
		if c.Name == "" || seen[c.Name] || c.Run == nil || c.Failure == "" {
			t.Errorf("check %q is incomplete, or its name is taken", c.Name)
		}
		seen[c.Name] = true
	}
}

// newUnstartedServer returns a server for the node on which the test runs.
func newUnstartedServer(t *testing.T) *Server {
	t.Helper()
	s, err := New(testConfig(t.TempDir(), simNodeName, simnet.NewAPI(0, simnet.Noise{}), slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.stateLock.Close() })
	return s
}

// testConfig returns the defaults of the command node, with paths that lead to no real Open vSwitch.
func testConfig(dir, node string, pods Pods, log *slog.Logger) Config {
	return Config{
		Socket: filepath.Join(dir, "socket"), StateDir: dir, NodeName: node, ClusterID: simClusterID, PluginType: wire.OVNKubernetes,
		AnnotationKey: podnet.Annotation, OVSDB: "unix:/nonexistent/db.sock", AddTimeout: 45 * time.Second, InstallTimeout: 20 * time.Second,
		Pods: pods, Log: log,
	}
}

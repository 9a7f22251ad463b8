//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestADDNamesDisconnectedOVNController also checks that STATUS, by which a runtime may make the Node not ready, still succeeds.
func TestADDNamesDisconnectedOVNController(t *testing.T) {
	t.Parallel()
	const cause = "ovn-controller is not connected to the southbound database"
	w := newWorld(t, site.Options{NodeArgs: metricsArgs})
	w.waitForReadiness("200 OK")
	remote := strings.TrimSpace(w.vsctl(0, "get", "Open_vSwitch", ".", "external_ids:ovn-remote"))
	w.vsctl(0, "set", "Open_vSwitch", ".", "external_ids:ovn-remote=unix:missing.sock")
	pod, netns := w.newPod("web", 0)
	add := w.Attach("ADD", pod, w.lan, netns)
	w.assertCallFails(0, add, types.ErrTryAgainLater, cause+"; attach pod")
	w.waitForReadiness(cause)
	w.waitForStatusOK(w.confWith(map[string]any{"cniVersion": "1.1.0"}))

	w.vsctl(0, "set", "Open_vSwitch", ".", "external_ids:ovn-remote="+remote)
	w.waitForReadiness("200 OK")
	w.callCNI(0, add)

	// An idle node notices a full disk, too.
	records := filepath.Join(w.StateDir(0), "handoffs")
	w.must(w.StopNode(0, syscall.SIGTERM))
	w.must(os.MkdirAll(records, 0o700))
	w.runOnNode(0, "mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", records)
	w.must(w.StartNode(t.Context(), 0))
	w.waitForReadiness("200 OK")
	w.runOnNode(0, "fallocate", "-l", "64k", records+"/filler")
	w.waitForReadiness("no space left on device")
	w.runOnNode(0, "rm", records+"/filler")
	w.waitForReadiness("200 OK")
}

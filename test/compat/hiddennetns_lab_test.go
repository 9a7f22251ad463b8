// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bytes"
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
)

// TestDHCPCommandWithoutNetnsMount upgrades the dhcp command's pod from v0.3.0, which mounted all of /var/run. If the new pod
// lacks the directory of the network namespaces, it must exit with the remedy, and keep the leases for the next one.
func TestDHCPCommandWithoutNetnsMount(t *testing.T) {
	t.Parallel()
	h := newDHCPHost(t, checkout)
	files := h.relocate(parseRecording(readFile(t, "testdata/82dac3d/stored-dhcp.txtar")), h.addInterface)
	files.extract(t, "state", h.stateDir)
	sandboxes := decodeAll[sandbox](t, files["sandboxes"])
	stored := readTree(t, "leases", filepath.Join(h.stateDir, "leases"))
	const inPod = "KUBERNETES_SERVICE_HOST=127.0.0.1"

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := shipped.Command(ctx, filepath.Join(commands(t, checkout), "ovn-dhcp-ipam"), "dhcp", "--state-dir", h.stateDir, "--host-prefix", t.TempDir(), "--socket=/s")
	cmd.Env = append(cmd.Environ(), inPod)
	out, err := cmd.CombinedOutput()
	want := "paths.netns=" + filepath.Dir(sandboxes[0].Call.Netns)
	if cmd.ProcessState.ExitCode() != 1 || !bytes.Contains(out, []byte(want)) {
		t.Fatalf("the command ended with %v, want exit status 1 and %q:\n%s", err, want, out)
	}
	if diff := cmp.Diff(stored, readTree(t, "leases", filepath.Join(h.stateDir, "leases"))); diff != "" {
		t.Errorf("records (-before +after):\n%s", diff)
	}

	h.restoreServerLeases(files)
	h.startDaemon("env", inPod)
	h.checkAddresses(sandboxes)
}

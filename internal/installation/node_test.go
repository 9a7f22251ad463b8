// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"os"
	"path/filepath"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestClaimSocket(t *testing.T) {
	state := t.TempDir()
	dir := filepath.Join(t.TempDir(), "cni")
	socket := filepath.Join(dir, "s")
	must(t, ClaimSocket(socket, state))
	must(t, os.WriteFile(socket, nil, 0o600))
	if err := ClaimSocket(socket, state); err != nil {
		t.Errorf("our socket, after a crash and without records: %v", err)
	}

	// ovnkube-node starts.
	must(t, os.RemoveAll(dir))
	must(t, os.Mkdir(dir, 0o700))
	must(t, os.WriteFile(socket, nil, 0o600))
	for range 2 {
		if err := ClaimSocket(socket, state); err == nil {
			t.Error("OVN-Kubernetes' socket is claimed")
		}
	}

	must(t, os.Mkdir(filepath.Join(state, "attachments"), 0o700))
	if err := ClaimSocket(socket, state); err != nil {
		t.Errorf("the socket of an earlier version: %v", err)
	}
}

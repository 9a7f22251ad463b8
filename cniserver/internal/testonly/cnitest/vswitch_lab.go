// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package cnitest

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// SwitchDatabase is the endpoint of an Open_vSwitch database without an ovs-vswitchd.
type SwitchDatabase string

// StartSwitchDatabase starts an ovsdb-server, which ends with the test. Its database has the bridge br-int.
func StartSwitchDatabase(t *testing.T) SwitchDatabase {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "db")
	if out, err := exec.Command("ovsdb-tool", "create", file).CombinedOutput(); err != nil {
		t.Fatalf("ovsdb-tool create: %v: %s", err, out)
	}
	endpoint := "unix:" + filepath.Join(dir, "s")
	server := exec.CommandContext(t.Context(), "ovsdb-server", file, "--remote=p"+endpoint, "--unixctl=none")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // it was killed
	db := SwitchDatabase(endpoint)
	db.Vsctl(t, "init", "--", "add-br", "br-int")
	return db
}

// Vsctl runs ovs-vsctl, and returns its output.
func (db SwitchDatabase) Vsctl(t *testing.T, args ...string) string {
	t.Helper()
	args = append([]string{"--db=" + string(db), "--no-wait", "--retry", "--timeout=60", "-vconsole:err"}, args...)
	out, err := exec.Command("ovs-vsctl", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("ovs-vsctl %v: %v: %s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package compat checks that what the last release's manual shows keeps working, and that the stored data of every
// format opens. README.md says how to record a release.
//
// The folder testdata/interfaces describes the last release. Each format has a folder with these recordings:
//
//   - stored.txtar has the kinds of workload, policy and QoS on localnet that workloads_lab_test.go lists.
//   - stored-layer2.txtar has a layer2 network on OVN 25.03, since format 3.
//   - stored-layer3.txtar has a layer3 network across two zones, since format 10.
//   - stored-dhcp.txtar has the state directory of the dhcp command, since format 3.
//   - stored-conditions.txtar has the Leases and conditions of two zones, since format 4.
//   - stored-zones.txtar has two zones with NetworkGrants, published leases, nodes' addresses and migrations, since format 5.
//     Since format 7, its Nodes have network resources. Since format 8, each has a Lease with its tests of these networks.
//   - stored-layer2-zones.txtar has a layer2 network across two zones, since format 6.
//   - stored-guests.txtar has running guests with audit mode, a trunk and a lease that the node renews, since format 6.
//     Since format 7, the audit has findings.
//   - stored-overdue.txtar has guests whose leases have ended while the DHCP server is down, since format 7.
//   - stored-refused.txtar has a guest that still uses an address which the DHCP server has refused, since format 8.
package compat

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
)

const (
	module   = "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/"
	checkout = "../.."
)

var release = flag.String("record", "", "`directory` with the source of testenv.LastRelease, to record it")

// A recorder returns the contents of a file in testdata for the source of a release.
type recorder func(t *testing.T, source string) []byte

// lastInterface returns a file of testdata/interfaces. With -record, it first writes that file.
func lastInterface(t *testing.T, file string, record recorder) []byte {
	t.Helper()
	if *release != "" {
		writeFile(t, interfacePath(file), record(t, *release))
	}
	return readFile(t, interfacePath(file))
}

func interfacePath(file string) string { return filepath.Join("testdata", "interfaces", file) }

// onceEach computes one value for each key, and keeps it until the test binary ends.
type onceEach[V any] struct {
	mu     sync.Mutex
	values map[string]V
}

func (o *onceEach[V]) get(key string, compute func() V) V {
	o.mu.Lock()
	defer o.mu.Unlock()
	if value, ok := o.values[key]; ok {
		return value
	}
	if o.values == nil {
		o.values = map[string]V{}
	}
	o.values[key] = compute()
	return o.values[key]
}

// goCommand returns a go command that shares compiled packages with the test's own build.
func goCommand(dir, verb string, args ...string) *exec.Cmd {
	info, ok := debug.ReadBuildInfo()
	if ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		args = append([]string{"-race"}, args...)
	}
	cmd := exec.Command("go", append([]string{verb}, args...)...)
	cmd.Dir = dir
	return cmd
}

func output(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return out
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return data
}

func writeFile(t *testing.T, path string, data []byte) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, data, 0o644))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

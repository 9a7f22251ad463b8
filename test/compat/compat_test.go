// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package compat checks that the interfaces and the stored data of released versions keep working.
// README.md says how to record a release.
//
// The snapshot of a release's API consists of Go declarations without bodies, so it is independent of the compiler's
// export format. Its stored data is in these recordings:
//
//   - stored.txtar has the kinds of workload, policy and QoS on localnet that workloads_lab_test.go lists.
//   - stored-layer2.txtar has a layer2 network on OVN 25.03, since v0.3.0.
//   - stored-layer3.txtar has a layer3 network across two zones, since v0.10.0.
//   - stored-dhcp.txtar has the state directory of the dhcp command, since v0.3.0.
//   - stored-conditions.txtar has the Leases and conditions of two zones, since v0.4.0.
//   - stored-zones.txtar has two zones with NetworkGrants, published leases, nodes' addresses and migrations, since v0.5.0.
//     Since v0.7.0, its Nodes have network resources. Since v0.8.0, each has a Lease with its tests of these networks.
//   - stored-layer2-zones.txtar has a layer2 network across two zones, since v0.6.0.
//   - stored-guests.txtar has running guests with audit mode, a trunk and a lease that the node renews, since v0.6.0.
//     Since v0.7.0, the audit has findings.
//   - stored-overdue.txtar has guests whose leases have ended while the DHCP server is down, since v0.7.0.
//   - stored-refused.txtar has a guest that still uses an address which the DHCP server has refused, since v0.8.0.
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

var release = flag.String("record", "", "`directory` with the source of a release to record; its base name becomes the folder in testdata")

// forEachRelease runs check on each release's file of this name. With -record, it first writes what
// record returns for that release's source.
func forEachRelease(t *testing.T, file string, record func(t *testing.T, source string) []byte, check func(t *testing.T, name string, released []byte)) {
	t.Helper()
	if *release != "" {
		writeFile(t, filepath.Join("testdata", filepath.Base(*release), file), record(t, *release))
	}
	paths, err := filepath.Glob(filepath.Join("testdata", "*", file))
	must(t, err)
	if len(paths) == 0 {
		t.Fatalf("no release in testdata has %s", file)
	}
	for _, path := range paths {
		name := filepath.Base(filepath.Dir(path))
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(t, name, readFile(t, path))
		})
	}
}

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

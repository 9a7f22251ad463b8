//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestMain(m *testing.M) {
	// By default, each process with the race detector sleeps for a second before it exits.
	if err := os.Setenv("GORACE", "halt_on_error=1 atexit_sleep_ms=0"); err != nil {
		panic(err)
	}
	if err := os.Setenv(lab.OVNEnv, cmp.Or(os.Getenv(lab.OVNEnv), "26.03")); err != nil {
		panic(err)
	}
	lab.Main(closingPool{m}, site.Fetch)
}

// closingPool runs the tests, and then stops the control planes that they have shared.
type closingPool struct{ *testing.M }

func (m closingPool) Run() int {
	status := m.M.Run()
	if err := controlPlanes.Close(); err != nil {
		fmt.Fprintln(os.Stderr, "stop the control planes:", err)
		return 1
	}
	return status
}

// plainBinaries builds the commands once for all tests, without the race detector. They can inject the fault that their
// environment names.
var plainBinaries = sync.OnceValues(func() (string, error) {
	if bin := os.Getenv(site.BinEnv); bin != "" {
		return bin, nil
	}
	return buildCommands()
})

// binaries is plainBinaries, except that ovn-dhcp-ipam has the race detector if the tests have it. The CNI plugin never
// has it: it only passes one request on, and the race detector would take most of the time of its thousands of calls.
var binaries = sync.OnceValues(func() (string, error) {
	plain, err := plainBinaries()
	if err != nil || !site.HasRaceDetector() || os.Getenv(site.BinEnv) != "" {
		return plain, err
	}
	bin, err := buildCommands("-race")
	if err != nil {
		return "", err
	}
	const plugin = "ovn-k8s-cni-overlay"
	if err := os.Remove(filepath.Join(bin, plugin)); err != nil {
		return "", err
	}
	return bin, os.Link(filepath.Join(plain, plugin), filepath.Join(bin, plugin))
})

// buildCommands builds the commands into a new folder. args are further arguments of "go build".
func buildCommands(args ...string) (string, error) {
	bin, err := os.MkdirTemp("", "bin")
	if err != nil {
		return "", err
	}
	// Beside OVN-Kubernetes, the runtime looks for the plugin under this name.
	if err := os.Symlink("ovn-k8s-cni-overlay", filepath.Join(bin, "ovn-dhcp")); err != nil {
		return "", err
	}
	return bin, site.Build(context.Background(), bin, args...)
}

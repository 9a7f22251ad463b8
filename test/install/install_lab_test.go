//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package install tests the manifests of deploy/ on a real Kubernetes API.
package install

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestMain(m *testing.M) { lab.Main(m) }

var buildCommands = sync.OnceValues(func() (string, error) {
	bin, err := os.MkdirTemp("", "bin") // goes with the lab's mount namespace
	if err != nil {
		return "", err
	}
	if err := os.Chmod(bin, 0o755); err != nil {
		return "", err
	}
	return bin, site.Build(context.Background(), bin)
})

// commands builds the product's commands once, and returns their folder.
func commands(t *testing.T) string {
	t.Helper()
	bin, err := buildCommands()
	must(t, err)
	return bin
}

// tool runs a program of test/tools and returns its standard output.
func tool(t *testing.T, name string, args ...string) []byte {
	t.Helper()
	var stderr strings.Builder
	cmd := toolCommand(t, name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return out
}

// toolCommand returns the command that runs a program of test/tools in the folder deploy.
func toolCommand(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), kube.Tool(t, name), args...)
	cmd.Dir = "../../deploy"
	return cmd
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
